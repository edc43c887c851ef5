package output

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func fitted(t *testing.T, width int, rows ...[]string) string {
	t.Helper()
	var b strings.Builder
	table := Printer{W: &b, Width: width}.Table()
	table.Row("NAME", "OWNER", "TOKEN", "STATE")
	for _, row := range rows {
		table.Row(row...)
	}
	if err := table.FlushFitted(Fit{Shorten: "OWNER", Optional: []string{"TOKEN", "ABSENT"}}); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestFittedTableGivesUpTokensThenOwnersThenLines(t *testing.T) {
	rows := [][]string{
		{"reports/nightly", "worker-5.eu.example.com:4104", "1798761600000000001", "shared"},
		{"夜間", "アリス", "2", ""},
	}
	const full = `
NAME             OWNER                         TOKEN                STATE
reports/nightly  worker-5.eu.example.com:4104  1798761600000000001  shared
夜間             アリス                        2                    -
`
	for width, want := range map[int]string{
		0:  full,
		74: full,
		73: `
NAME             OWNER                         STATE
reports/nightly  worker-5.eu.example.com:4104  shared
夜間             アリス                        -
`,
		45: `
NAME             OWNER                 STATE
reports/nightly  worker-5.…e.com:4104  shared
夜間             アリス                -
`,
		36: `
NAME  OWNER                   STATE
reports/nightly
      worker-5.e…le.com:4104  shared
夜間  アリス                  -
`,
	} {
		if got := fitted(t, width, rows...); got != want[1:] {
			t.Errorf("with %d columns, got\n%swant%s", width, got, want)
		}
	}
}

func TestFittedTableKeepsNamesAndFits(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	letters := []string{"a", "b", "/", "夜", "e\u0301"}
	word := func(maxLength int) (text string) {
		for range 1 + random.IntN(maxLength) {
			text += letters[random.IntN(len(letters))]
		}
		return text
	}
	for range 2000 {
		width := minWidth + random.IntN(120)
		var rows [][]string
		for i := range 1 + random.IntN(5) {
			rows = append(rows, []string{word(90), word(70), word(12), fmt.Sprint("state", i)})
		}
		text := fitted(t, width, rows...)
		lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
		stateColumn := displayWidth(strings.TrimSuffix(lines[0], "STATE"))
		lines = lines[1:]
		for _, row := range rows {
			if lines[0] == row[0] {
				lines = lines[1:] // the name has its own line
			} else if !strings.HasPrefix(lines[0], row[0]+gap) {
				t.Fatalf("with %d columns, the name %s is incomplete:\n%s", width, row[0], text)
			}
			before, found := strings.CutSuffix(lines[0], row[3])
			if !found || displayWidth(before) != stateColumn || displayWidth(lines[0]) > width {
				t.Fatalf("with %d columns, the row of %s is misaligned or too long:\n%s", width, row[3], text)
			}
			lines = lines[1:]
		}
		if len(lines) > 0 {
			t.Fatalf("with %d columns, lines are left over:\n%s", width, text)
		}
	}
}

func TestWrapBreaksAtSpacesOnlyOnTerminal(t *testing.T) {
	const line = "  one two three a-word-that-is-too-long four"
	for width, want := range map[int]string{
		0:  line,
		44: line,
		15: "  one two three\n  a-word-that-is-too-long\n  four",
	} {
		if got := (Printer{Width: width}).Wrap(line); got != want {
			t.Errorf("with %d columns, got %q, want %q", width, got, want)
		}
	}
}

func TestLongValueWrapsBesideItsLabel(t *testing.T) {
	for width, want := range map[int]string{
		0:  "name:   a\nowner:  ann, since noon\n",
		20: "name:   a\nowner:  ann, since\n        noon\n",
	} {
		var b strings.Builder
		table := Printer{W: &b, Width: width}.Table()
		table.Row("name:", "a")
		table.Row("owner:", "ann, since noon")
		if err := table.Flush(); err != nil || b.String() != want {
			t.Errorf("with %d columns, got %q and %v, want %q", width, b.String(), err, want)
		}
	}
}

func TestAgeHasAtMostTwoUnits(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Hour:                   "0s",
		time.Minute - 1:              "59s",
		time.Minute:                  "1m00s",
		time.Hour - 1:                "59m59s",
		3*time.Hour + 5*time.Minute:  "3h05m",
		24*time.Hour - 1:             "23h59m",
		400*24*time.Hour + time.Hour: "400d01h",
	} {
		if got := Age(d); got != want {
			t.Errorf("Age(%v) = %q, want %q", d, got, want)
		}
	}
}
