package output

import (
	"cmp"
	"io"
	"os"
	"strings"
	"unicode"

	"golang.org/x/text/width"

	"github.com/semanode/sema/internal/text/escape"
)

// gap separates two columns.
const gap = "  "

// A Table aligns columns. On a terminal it stays within the width: columns that do not fit continue in
// another table below, which repeats the first column, and overlong cells are truncated. Elsewhere each
// row is one complete line.
type Table struct {
	w     io.Writer
	width int // 0 means no limit
	rows  [][]string
}

// Table returns an empty table. Call Flush to print it.
func (p Printer) Table() *Table {
	t := &Table{w: p.W, width: p.Width}
	if t.width == 0 && IsTerminal(p.W) {
		t.width = TerminalWidth(p.W, os.Getenv)
	}
	return t
}

// lineBreaks replaces the characters that would break a row. Error texts may contain them.
var lineBreaks = strings.NewReplacer("\n", " ", "\r", " ", "\t", " ")

// Row adds a row. Empty cells are shown as "-", and cells with invisible characters are quoted and
// escaped.
func (t *Table) Row(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = cmp.Or(escape.Field(lineBreaks.Replace(cell)), "-")
	}
	t.rows = append(t.rows, row)
}

// Flush writes the table.
func (t *Table) Flush() error {
	widths := t.widths()
	var b strings.Builder
	for first := 1; ; {
		end := first
		used := 0
		if len(widths) > 0 {
			used = widths[0]
		}
		for end < len(widths) && (end == first || t.width == 0 || len(widths) == 2 || used+len(gap)+widths[end] <= t.width) {
			used += len(gap) + widths[end]
			end++
		}
		t.writePart(&b, widths, first, end)
		if first = end; first >= len(widths) {
			break
		}
		b.WriteString("\n")
	}
	_, err := io.WriteString(t.w, b.String())
	return err
}

// widths truncates the cells that are too long for the terminal, and returns the widths of the columns.
func (t *Table) widths() (widths []int) {
	limit := t.maxFirstWidth()
	for i, more := 0, true; more; i++ {
		more = false
		for _, row := range t.rows {
			if i >= len(row) {
				continue
			}
			if t.width > 0 && len(row) > 2 {
				row[i] = truncate(row[i], limit)
			}
			if !more {
				widths = append(widths, 0)
				more = true
			}
			widths[i] = max(widths[i], displayWidth(row[i]))
		}
		if i == 0 && more {
			limit = t.width - len(gap) - widths[0]
		}
	}
	return widths
}

// minCellWidth is the width that the first column must leave for another: enough for a timestamp.
const minCellWidth = len("2026-01-02 03:04:05 +0545")

// maxFirstWidth returns the maximum width of the first column on a terminal, so that one long name
// cannot crowd out the other columns. It is the space that they leave, if that is at least a third of
// the width, and otherwise half of the width.
func (t *Table) maxFirstWidth() int {
	others := map[int]int{}
	for _, row := range t.rows {
		for i, cell := range row[1:] {
			others[i] = max(others[i], len(gap)+displayWidth(cell))
		}
	}
	free := t.width
	for _, width := range others {
		free -= width
	}
	if free < t.width/3 {
		free = min(t.width/2, t.width-len(gap)-minCellWidth)
	}
	return free
}

// writePart writes column 0 and the columns in [first, end).
func (t *Table) writePart(b *strings.Builder, widths []int, first, end int) {
	for _, row := range t.rows {
		line := row[0]
		pad := widths[0] - displayWidth(row[0])
		for i := first; i < min(end, len(row)); i++ {
			line += strings.Repeat(" ", pad) + gap + row[i]
			pad = widths[i] - displayWidth(row[i])
		}
		b.WriteString(line + "\n")
	}
}

// truncate shortens text to at most limit columns, ending it with an ellipsis.
func truncate(text string, limit int) string {
	if displayWidth(text) <= limit {
		return text
	}
	runes := []rune(text)
	for displayWidth(string(runes)) >= limit {
		runes = runes[:len(runes)-1]
	}
	return string(runes) + "…"
}

// displayWidth returns how many terminal columns text takes. Some characters take two, and some none.
func displayWidth(text string) (n int) {
	for _, r := range text {
		switch kind := width.LookupRune(r).Kind(); {
		case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		case kind == width.EastAsianWide || kind == width.EastAsianFullwidth:
			n += 2
		default:
			n++
		}
	}
	return n
}
