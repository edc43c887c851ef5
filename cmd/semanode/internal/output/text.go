package output

import (
	"fmt"
	"strings"
	"time"

	"github.com/semanode/sema/internal/lib/text/escape"
)

// OneLine returns the text of err on one line, even if it joins several errors.
func OneLine(err error) string {
	var line strings.Builder
	for part := range strings.FieldsFuncSeq(err.Error(), func(r rune) bool { return r == '\n' || r == '\r' }) {
		part = strings.TrimSpace(part)
		if sofar := line.String(); strings.HasSuffix(sofar, "?") || strings.HasSuffix(sofar, ":") {
			line.WriteString(" ")
		} else if sofar != "" && part != "" {
			line.WriteString("; ")
		}
		line.WriteString(part)
	}
	return line.String()
}

// Count formats n with a noun in the singular or plural.
func Count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// Quote is like [escape.Field], but also quotes text that contains quotes or backslashes.
func Quote(s string) string {
	if quoted := escape.Quote(s); quoted != `"`+s+`"` {
		return quoted
	}
	return s
}

// Clip shortens untrusted text, so that an error that quotes it fits on a line.
func Clip(text string) string {
	const limit = 64
	if len(text) > limit {
		text = fmt.Sprintf("%s… (%d bytes)", text[:limit], len(text))
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

// Time formats t in UTC, as RFC 3339. Use [Printer.Time] if the destination is known.
func Time(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// Time formats t for p.W: on a terminal as local time with its zone, and elsewhere like [Time], which scripts parse.
func (p Printer) Time(t time.Time) string {
	if p.JSON || !IsTerminal(p.W) {
		return Time(t)
	}
	return t.Local().Format("2006-01-02 15:04:05 MST")
}

// Age formats d in at most two units, such as "3h05m". A negative d, which clocks that differ can cause, is "0s".
func Age(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= day:
		return fmt.Sprintf("%dd%02dh", d/day, d%day/time.Hour)
	case d >= time.Hour:
		return fmt.Sprintf("%dh%02dm", d/time.Hour, d%time.Hour/time.Minute)
	case d >= time.Minute:
		return fmt.Sprintf("%dm%02ds", d/time.Minute, d%time.Minute/time.Second)
	}
	return fmt.Sprintf("%ds", max(d, 0)/time.Second)
}

// DocsLink starts the last paragraph of a help text. Append the path of a page in the repository.
const DocsLink = "\n\nDocumentation:\nhttps://github.com/semanode/sema/blob/main/"
