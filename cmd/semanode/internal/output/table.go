package output

import (
	"cmp"
	"io"
	"strings"

	"github.com/semanode/sema/internal/lib/text/escape"
)

// gap separates two columns.
const gap = "  "

// A Table aligns columns.
type Table struct {
	w     io.Writer
	width int // of the terminal, or 0
	rows  [][]string
}

// Table returns an empty table. Call Flush or FlushFitted to print it.
func (p Printer) Table() *Table {
	return &Table{w: p.W, width: p.width()}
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

// Flush writes each row as one complete line. On a terminal, a table of labels and values wraps its values.
func (t *Table) Flush() error {
	widths := t.widths()
	var b strings.Builder
	for _, row := range t.rows {
		if len(widths) == 2 && len(row) == 2 {
			row[1] = wrap(row[1], widths[0]+len(gap), t.width)
		}
		writeRow(&b, row, widths)
	}
	_, err := io.WriteString(t.w, b.String())
	return err
}

// widths returns the width of the widest cell in each column.
func (t *Table) widths() (widths []int) {
	for _, row := range t.rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], displayWidth(cell))
		}
	}
	return widths
}

// writeRow writes a line, in which each cell but the last is padded to its width.
func writeRow(b *strings.Builder, cells []string, widths []int) {
	for i, cell := range cells {
		b.WriteString(cell)
		if i < len(cells)-1 {
			b.WriteString(strings.Repeat(" ", widths[i]-displayWidth(cell)) + gap)
		}
	}
	b.WriteString("\n")
}
