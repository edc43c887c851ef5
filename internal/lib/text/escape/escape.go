// Package escape makes text from other clients safe to display. Names and owners may contain characters that are
// invisible or that reorder the text around them, so that one lock can pass for another.
package escape

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Invisible reports whether r has no visible form of its own. That includes control characters, bidirectional
// controls, zero-width characters, variation selectors, fillers, and every space except U+0020.
func Invisible(r rune) bool {
	const brailleBlank = '\u2800'
	if r < utf8.RuneSelf {
		return r < ' ' || r == unicode.MaxASCII
	}
	return !strconv.IsPrint(r) || r == brailleBlank ||
		unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
}

// Text replaces the invisible characters in s with \u escapes, except for tabs and line breaks. The escapes are
// valid in JSON strings, so a JSON document keeps its value. Invalid UTF-8 is replaced with \x escapes.
func Text(s string) string {
	var b strings.Builder
	copied := 0
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		invalid := r == utf8.RuneError && size == 1
		invisible := Invisible(r) && r != '\t' && r != '\n' && r != '\r'
		if invalid || invisible {
			b.WriteString(s[copied:i])
			copied = i + size
			if invalid {
				fmt.Fprintf(&b, `\x%02x`, s[i])
			} else {
				for _, unit := range utf16.AppendRune(nil, r) {
					fmt.Fprintf(&b, `\u%04x`, unit)
				}
			}
		}
		i += size
	}
	if copied == 0 {
		return s
	}
	return b.String() + s[copied:]
}

// Quote is like [strconv.Quote], but escapes every invisible character.
func Quote(s string) string { return Text(strconv.Quote(s)) }

// Field returns s unchanged if all of it is visible, and quoted otherwise.
func Field(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, Invisible) {
		return s
	}
	return Quote(s)
}

// Writer returns a writer that applies [Text] to each write. A write must not end within a character.
func Writer(to io.Writer) io.Writer { return writer{to} }

type writer struct{ to io.Writer }

func (w writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.to, Text(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (w writer) Unwrap() io.Writer { return w.to }
