package output

import (
	"io"
	"slices"
	"strings"
)

// A Fit describes how a table adapts to a narrow terminal. It refers to columns by their titles, and ignores those
// that the table lacks.
//
// The first column holds names that other commands take as arguments, so it is never shortened. A name that does
// not fit takes its own line, above the rest of its row.
type Fit struct {
	Shorten  string   // the column whose cells may lose their middle
	Optional []string // the columns that appear only if there is space left, the most important first
}

// legibleWidth is the width at which a shortened cell, such as a host name with a process ID, is still recognizable.
const legibleWidth = 20

// FlushFitted writes the table so that it fits the terminal. Without a terminal, it is the same as Flush. The first
// row must hold the titles, and all rows must have the same length.
//
// A command that calls it must offer --wide (see [AddWide]), which shows whatever the table omits or shortens.
func (t *Table) FlushFitted(fit Fit) error {
	if t.width == 0 {
		return t.Flush()
	}
	widths := t.fittedWidths(fit)
	shownWidths := slices.DeleteFunc(slices.Clone(widths), func(width int) bool { return width == 0 })
	var b strings.Builder
	for _, row := range t.rows {
		cells := []string{row[0]}
		if displayWidth(row[0]) > widths[0] {
			b.WriteString(row[0] + "\n")
			cells[0] = ""
		}
		for i := 1; i < len(row); i++ {
			if widths[i] > 0 {
				cells = append(cells, elide(row[i], widths[i]))
			}
		}
		writeRow(&b, cells, shownWidths)
	}
	_, err := io.WriteString(t.w, b.String())
	return err
}

// fittedWidths returns the width of each column on the terminal, or 0 for a column that is left out.
func (t *Table) fittedWidths(fit Fit) []int {
	titles := t.rows[0]
	full := t.widths()
	widths := make([]int, len(titles))
	shortened := slices.Index(titles, fit.Shorten)

	// The columns that can neither shrink nor disappear come first.
	free := t.width
	for i := 1; i < len(titles); i++ {
		if slices.Contains(fit.Optional, titles[i]) {
			continue
		}
		if i != shortened {
			widths[i] = full[i]
		}
		free -= len(gap) + widths[i]
	}

	// The names and the shortened column share the rest.
	reserved := 0
	if shortened > 0 {
		reserved = min(full[shortened], legibleWidth, free/2)
	}
	widths[0] = t.widestName(free - reserved)
	free -= widths[0]
	if shortened > 0 {
		titleWidth := displayWidth(titles[shortened])
		widths[shortened] = max(titleWidth, min(full[shortened], free))
		free -= widths[shortened]
	}

	for _, title := range fit.Optional {
		i := slices.Index(titles, title)
		if i > 0 && len(gap)+full[i] <= free {
			widths[i] = full[i]
			free -= len(gap) + full[i]
		}
	}
	return widths
}

// widestName returns the width of the widest name that is within limit, but at least that of the title.
func (t *Table) widestName(limit int) int {
	widest := displayWidth(t.rows[0][0])
	for _, row := range t.rows[1:] {
		if width := displayWidth(row[0]); width <= limit {
			widest = max(widest, width)
		}
	}
	return widest
}
