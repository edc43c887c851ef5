package testcluster

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/semanode/sema/testcluster/internal/simlog"
)

func TestLogCaptureKeepsTheNewestLines(t *testing.T) {
	line := strings.Repeat("x", 1<<10-8)
	for _, c := range []struct {
		name  string
		lines int
		want  string // expected prefix
		size  int
	}{
		{"nothing", 0, "", 0},
		{"below the limit", 3, "line 0 ", 3 << 10},
		{"at the limit", 1 << 10, "line 0 ", 1 << 20},
		{"one more", 1<<10 + 1, "(1 earlier lines were dropped)\nline 1 ", 1 << 20},
		{"many more", 5000, "(3976 earlier lines were dropped)\nline 3976 ", 1 << 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			var b simlog.Capture
			for i := range c.lines {
				text := []byte(fmt.Sprintf("line %d %s", i, line)[:1<<10-1] + "\n")
				if n, err := b.Write(text); n != len(text) || err != nil {
					t.Fatal(n, err)
				}
				copy(text, "the caller may reuse its buffer")
			}
			got := b.String()
			unexpectedOutput := c.want == "" && got != ""
			if !strings.HasPrefix(got, c.want) || unexpectedOutput {
				t.Errorf("got %.60q, want the prefix %q", got, c.want)
			}
			if kept := strings.TrimPrefix(got, "("); len(kept) < c.size || len(kept) > c.size+100 {
				t.Errorf("%d bytes are kept, want %d", len(kept), c.size)
			}
		})
	}
	var b simlog.Capture
	if _, err := b.Write(bytes.Repeat([]byte("x"), 2*simlog.CaptureSize)); err != nil || len(b.String()) > 100 {
		t.Errorf("line larger than the limit: error %v, %d bytes are kept", err, len(b.String()))
	}
}
