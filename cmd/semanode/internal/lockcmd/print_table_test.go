package lockcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

func TestListAlignsWideAndLongNames(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	holds := []description{
		{info: sema.Info{Name: "夜間バックアップ", Owner: "アリス", Token: 1, Timeout: time.Minute, ExpiresAt: at}},
		{info: sema.Info{Name: "cafe\u0301", Owner: "bob", Token: 2, Timeout: time.Minute, ExpiresAt: at}},
		{info: sema.Info{Name: strings.Repeat("long/", 100), Owner: "c", Token: 3, Timeout: time.Minute, ExpiresAt: at}},
	}
	for _, width := range []int{0, 60, 80, 200} {
		var b strings.Builder
		must(t, printList(output.Printer{W: &b, Width: width}, holds, false))
		// Replace each character with as many ASCII characters as it takes columns on a terminal.
		text := strings.NewReplacer("夜間バックアップ", "xxxxxxxxxxxxxxxx", "アリス", "xxxxxx", "\u0301", "", "…", ".").Replace(b.String())
		for part := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
			lines := strings.Split(part, "\n")
			if len(lines) != 4 {
				t.Errorf("width %d: got %d lines, want 4:\n%s", width, len(lines), part)
			}
			last := strings.LastIndex(lines[0], "  ") + 2
			for _, line := range lines {
				tooLong := width > 0 && len(line) > width
				if tooLong || len(line) <= last || line[last-2:last] != "  " || line[last] == ' ' {
					t.Errorf("width %d: line is too long, or its last column does not start at %d: %q", width, last, line)
				}
			}
		}
	}
}

func TestListTruncatesLongName(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	holds := []description{{info: sema.Info{Name: strings.Repeat("long/", 50), Owner: "jobs@host:1234", Token: 1, ExpiresAt: at}}, {info: sema.Info{Name: "short", Owner: "jobs@host:1234", Token: 2, ExpiresAt: at}}}
	for width, parts := range map[int]int{40: 4, 80: 2, 100: 1, 200: 1} {
		var b strings.Builder
		must(t, printList(output.Printer{W: &b, Width: width}, holds, false))
		if got := strings.Count(b.String(), "short"); got != parts || !strings.Contains(b.String(), "2026-01-02T03:04:05Z") {
			t.Errorf("with %d columns there are %d tables, want %d:\n%s", width, got, parts, b.String())
		}
	}
}
