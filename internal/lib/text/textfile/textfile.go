// Package textfile reads text files as editors and shells save them: in UTF-8, or in UTF-16 with a
// byte order mark, and with any line endings.
package textfile

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/semanode/sema/internal/lib/text/secret"
)

// Fault is an error at a line of a file.
type Fault struct {
	Line int // 1-based
	Why  string
}

// Error implements error.
func (f *Fault) Error() string { return fmt.Sprintf("line %d: %s", f.Line, f.Why) }

// ErrEncoding is the error for a file whose first character contains a zero byte.
var ErrEncoding = errors.New("file is UTF-16 without a byte order mark, or not a text file: save it as UTF-8")

var lineEndings = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Decode converts a file to UTF-8 without a byte order mark and with LF line endings. It keeps invalid UTF-8, so that
// [Check] can report it.
func Decode(data []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return nil, err
	}
	if slices.Contains(text[:min(len(text), 2)], 0) {
		return nil, ErrEncoding
	}
	return []byte(lineEndings.Replace(string(text))), nil
}

// Check returns a [Fault] for the first character that is not valid UTF-8, or that YAML does not allow. The YAML library
// reports neither with a line.
func Check(text []byte) error {
	line := 1
	for rest := text; len(rest) > 0; {
		r, size := utf8.DecodeRune(rest)
		switch {
		case r == '\n':
			line++
		case r == utf8.RuneError && size == 1:
			return &Fault{line, fmt.Sprintf(
				"byte 0x%02X is not valid UTF-8: save the file as UTF-8 (accented characters may be in another encoding)", rest[0])}
		case r == 0:
			return &Fault{line, "the line contains a zero byte, because PowerShell's >> has appended UTF-16 or this is not a text file: " +
				"replace the line, and save the file as UTF-8"}
		case !allowedInYAML(r):
			return &Fault{line, fmt.Sprintf("the line contains the invisible character %U: remove it", r)}
		}
		rest = rest[size:]
	}
	return nil
}

// allowedInYAML reports whether r is in the character set of YAML, which excludes most control characters.
func allowedInYAML(r rune) bool {
	const nextLine = 0x85
	isSpace := r == '\t' || r == '\n' || r == '\r' || r == nextLine
	isControl := r < ' ' || (r >= 0x7F && r < 0xA0)
	return isSpace || (!isControl && r != 0xFFFE && r != 0xFFFF)
}

// reasons maps messages of the YAML library to explanations for the author of the file.
var reasons = []struct{ message, explanation string }{
	{"cannot start any token", "a value that begins with @, ` or % must be quoted"},
	{"unknown anchor", "a value that begins with * must be quoted"},
	{"mapping values are not allowed",
		"unexpected colon: check the indentation, and quote any value that contains a colon followed by a space"},
	{"could not find expected ':'", "missing colon and space after the key"},
	{"unexpected end of stream", "a quote before this line is not closed"},
	{"expected ',' or ']'", "a [ is not closed, or a comma is missing"},
	{"expected ',' or '}'", "a { is not closed, or a comma is missing"},
	{"hexdecimal number", `invalid \ escape in double quotes: use single quotes`},
	{"unknown escape character", `invalid \ escape in double quotes: use single quotes`},
	{"expected alphabetic or numeric character", "a value that begins with * or & must be quoted"},
	{"expected <document start>", "a later line is indented less than the first line"},
	{"did not find expected '-' indicator", "expected a list item: start the line with - or indent it less"},
}

// Explain returns the line and the cause of an error from the YAML library. The library's own messages
// number lines from either 0 or 1, and omit the number for the first line.
func Explain(text []byte, err error) *Fault {
	f := &Fault{1, strings.TrimPrefix(err.Error(), "yaml: ")}
	if number, why, found := strings.Cut(strings.TrimPrefix(f.Why, "line "), ": "); found {
		if n, err := strconv.Atoi(number); err == nil {
			f.Line = max(n, 1)
			f.Why = why
		}
	}
	lines := strings.Split(string(text), "\n")
	if _, anchor, found := strings.Cut(f.Why, "unknown anchor '"); found { // this message has no line
		anchor, _, _ = strings.Cut(anchor, "'")
		f.Line = 1 + max(0, slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, "*"+anchor) }))
	}
	for n, line := range lines[:min(f.Line+1, len(lines))] {
		indent := line[:len(line)-len(strings.TrimLeft(line, " \t"))]
		switch {
		case n+1 >= f.Line && strings.Contains(indent, "\t"):
			return &Fault{n + 1, "the line is indented with a tab: YAML requires spaces"}
		case strings.Contains(line, "\u00a0"): // the cause may be in an earlier line, as such a space does not end a value
			return &Fault{n + 1, "the line contains a no-break space, probably copied from a web page: replace it with a normal space"}
		case strings.HasPrefix(line, "```"):
			return &Fault{n + 1, "``` is a Markdown code fence, probably copied from a web page: remove the line"}
		}
	}
	for _, r := range reasons {
		if strings.Contains(f.Why, r.message) {
			f.Why = r.explanation
			return f
		}
	}
	f.Why = secret.Suspect(f.Why)
	return f
}
