// Package shellquote quotes text so that users can paste it into a shell.
package shellquote

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/semanode/sema/internal/lib/text/escape"
)

// unquoted lists the characters that have no special meaning in any shell, in any position.
const unquoted = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/_.:@%+-"

// Quote returns s as one word for a POSIX shell, in quotes only if it needs them. Invisible characters are written
// as calls of printf, so the word can be displayed safely and still be copied. Newlines stay as they are, because
// a command substitution would drop them.
func Quote(s string) string {
	if s != "" && strings.Trim(s, unquoted) == "" {
		return s
	}
	var word strings.Builder
	word.WriteByte('\'')
	for s != "" {
		_, size := utf8.DecodeRuneInString(s)
		switch char := s[:size]; {
		case char == "'":
			word.WriteString(`'\''`)
		case escape.Text(char) == char:
			word.WriteString(char)
		default:
			word.WriteString(`'"$(printf '`)
			for _, b := range []byte(char) {
				fmt.Fprintf(&word, `\%03o`, b)
			}
			word.WriteString(`')"'`)
		}
		s = s[size:]
	}
	word.WriteByte('\'')
	return word.String()
}
