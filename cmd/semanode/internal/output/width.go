package output

import (
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// displayWidth returns how many terminal columns text takes.
func displayWidth(text string) (n int) {
	for _, r := range text {
		n += runeWidth(r)
	}
	return n
}

func runeWidth(r rune) int {
	switch kind := width.LookupRune(r).Kind(); {
	case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		return 0
	case kind == width.EastAsianWide || kind == width.EastAsianFullwidth:
		return 2
	}
	return 1
}

// elide shortens text to at most limit columns. It removes the middle, because host names differ at the start, and
// pod names and process IDs at the end.
func elide(text string, limit int) string {
	if displayWidth(text) <= limit {
		return text
	}
	runes := []rune(text)
	head := string(runes[:countFitting(runes, (limit-1)/2)])

	backward := slices.Clone(runes)
	slices.Reverse(backward)
	tailStart := len(runes) - countFitting(backward, limit-1-displayWidth(head))
	return head + "…" + string(runes[tailStart:])
}

// countFitting returns how many of the first runes fit into limit columns.
func countFitting(runes []rune, limit int) int {
	for i, r := range runes {
		limit -= runeWidth(r)
		if limit < 0 {
			return i
		}
	}
	return len(runes)
}

// Wrap breaks a line at spaces so that it fits the terminal, and repeats its indentation. Without a terminal, it
// returns the line unchanged.
func (p Printer) Wrap(line string) string {
	text := strings.TrimLeft(line, " ")
	return line[:len(line)-len(text)] + wrap(text, len(line)-len(text), p.width())
}

// wrap breaks text at spaces, so that it fits between the column indent and the right margin. The caller indents the
// first line. A margin of 0 is no limit.
func wrap(text string, indent, margin int) string {
	if margin == 0 {
		return text
	}
	words := strings.Split(text, " ")
	lines := []string{words[0]}
	for _, word := range words[1:] {
		last := len(lines) - 1
		if longer := lines[last] + " " + word; indent+displayWidth(longer) <= margin {
			lines[last] = longer
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n"+strings.Repeat(" ", indent))
}
