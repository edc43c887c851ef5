//go:build linux

package main

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"strings"
	"text/template"

	"github.com/semanode/sema/bench/internal/host"
	"github.com/semanode/sema/bench/internal/stat"
)

//go:embed size.md.tmpl
var sizeTemplate string

// document holds the results for the page's template.
type document struct {
	Day, Version  string
	Machine       host.Facts
	Before, After host.Sync
	Holds         int
	Tables        []*table
	Failures      []string
}

// table holds the results of one measurement.
type table struct {
	Title  string
	header []string
	rows   [][]string
}

func (d *document) table(title string, header ...string) *table {
	t := &table{Title: title, header: header}
	d.Tables = append(d.Tables, t)
	return t
}

func (t *table) add(cells ...string) { t.rows = append(t.rows, cells) }

// String returns the table as Markdown.
func (t *table) String() string {
	var b strings.Builder
	line := func(cells []string) { fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | ")) }
	line(t.header)
	line(strings.Split(strings.Repeat("---,", len(t.header)-1)+"---", ","))
	for _, row := range t.rows {
		line(row)
	}
	return b.String()
}

// Where describes the machine.
func (d document) Where() string {
	sync := func(s host.Sync) string {
		return stat.Figure(s.P50.Seconds()*1000) + " / " + stat.Figure(s.P99.Seconds()*1000) + " ms"
	}
	t := table{header: []string{"", ""}}
	t.add("CPU", d.Machine.CPU)
	t.add("cores", fmt.Sprint(d.Machine.Cores))
	t.add("memory", fmt.Sprintf("%d GB", d.Machine.MemoryGB))
	t.add("kernel", d.Machine.Kernel)
	t.add("file system", d.Machine.FileSystem)
	t.add("4 kB write and fdatasync before the run, p50 / p99", sync(d.Before))
	t.add("after the run", sync(d.After))
	t.add("Go", d.Machine.Go)
	t.add("Sema", d.Version)
	t.add("date", d.Day)
	return t.String()
}

// Many returns the number of locks in the largest cluster.
func (d document) Many() string { return count(d.Holds) }

func (d document) markdown() ([]byte, error) {
	t, err := template.New("size").Option("missingkey=error").Parse(sizeTemplate)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	err = t.Execute(&b, d)
	return b.Bytes(), err
}

// updateTables replaces the measured tables in the page at path and leaves the rest unchanged. Each
// gets a row with the version and date, which now differ from those of the section. The page is not
// written if a measurement failed or a table is missing.
func (d document) updateTables(path string) error {
	if len(d.Failures) > 0 {
		return errors.New(strings.Join(d.Failures, "\n"))
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	page := string(data)
	for _, t := range d.Tables {
		heading := "\n### " + t.Title + "\n\n"
		before, rest, found := strings.Cut(page, heading)
		if !found {
			return fmt.Errorf("%s has no table %q: run without -only to add it", path, t.Title)
		}
		for strings.HasPrefix(rest, "|") {
			_, rest, _ = strings.Cut(rest, "\n")
		}
		t.add(append([]string{"Sema, date", d.Version + ", " + d.Day}, make([]string, len(t.header)-2)...)...)
		page = before + heading + t.String() + rest
	}
	return os.WriteFile(path, []byte(page), 0o644)
}
