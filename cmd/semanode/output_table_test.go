package main

import (
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/transport"
)

// Tables stay aligned for clusters with problems, and for unusual names.
func TestTableColumnsStayAligned(t *testing.T) {
	t.Parallel()
	st := transport.ClusterStatus{Nodes: []transport.NodeStatus{
		{ID: "n1", RaftAddr: "10.0.0.1:7373", GRPCAddr: "10.0.0.1:7362", State: "candidate", Term: 7},
		{ID: "n2", RaftAddr: "10.0.0.2:7373", GRPCAddr: "10.0.0.2:7362", State: "unreachable",
			Err: "connection error: desc = \"transport: Error while dialing: dial tcp 10.0.0.2:7362:\n\tconnect: connection refused\""},
		{ID: "n3", State: "unreachable", Err: "context deadline exceeded"},
	}}
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	holds := []description{
		{info: sema.Info{Name: "夜間バックアップ", Owner: "アリス", Token: 1, Timeout: time.Minute, ExpiresAt: at}},
		{info: sema.Info{Name: "cafe\u0301", Owner: "bob", Token: 2, Timeout: time.Minute, ExpiresAt: at}},
		{info: sema.Info{Name: strings.Repeat("long/", 100), Owner: "c", Token: 3, Timeout: time.Minute, ExpiresAt: at}},
	}
	for _, width := range []int{0, 60, 80, 200} {
		for name, fill := range map[string]func(p printer) error{
			"status":  func(p printer) error { return p.status(st) },
			"members": func(p printer) error { return p.members(st) },
			"list":    func(p printer) error { return p.list(holds) },
		} {
			var b strings.Builder
			must(t, fill(printer{w: &b, width: width}))
			if strings.Contains(b.String(), "\t") || name != "list" && !strings.Contains(b.String(), "connection refused\n") {
				t.Errorf("%s\n%s", name, b.String())
			}
			for part := range strings.SplitSeq(strings.TrimSpace(b.String()), "\n\n") {
				lines := strings.Split(part, "\n")
				if len(lines) == 1 { // lines above the table
					continue
				}
				if len(lines) != 4 {
					t.Errorf("%s with %d columns has %d lines:\n%s", name, width, len(lines), part)
				}
				last := strings.LastIndex(lines[0], gap) // start of the last column
				for _, line := range lines {
					if width > 0 && columnsOf(line) > width {
						t.Errorf("%s with %d columns: a line of %d: %s", name, width, columnsOf(line), line)
					}
					if before := startOf(line, last); !strings.HasSuffix(before, gap) {
						t.Errorf("%s with %d columns: its last column begins elsewhere in %q", name, width, line)
					}
				}
			}
		}
	}
}

// startOf returns the part of a line before a column, by its visible width.
func startOf(line string, at int) string {
	for i := range line {
		if columnsOf(line[:i]) == at+len(gap) {
			return line[:i]
		}
	}
	return line
}

// One long name does not push the columns of all other rows to the right.
func TestALongName(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	holds := []description{{info: sema.Info{Name: strings.Repeat("long/", 50), Owner: "jobs@host:1234", Token: 1, ExpiresAt: at}}, {info: sema.Info{Name: "short", Owner: "jobs@host:1234", Token: 2, ExpiresAt: at}}}
	for width, parts := range map[int]int{40: 4, 80: 2, 100: 1, 200: 1} {
		var b strings.Builder
		must(t, printer{w: &b, width: width}.list(holds))
		if got := strings.Count(b.String(), "short"); got != parts || !strings.Contains(b.String(), "2026-01-02T03:04:05Z") {
			t.Errorf("with %d columns there are %d tables, want %d:\n%s", width, got, parts, b.String())
		}
	}
}

func TestReason(t *testing.T) {
	for text, want := range map[string]string{
		"":          "",
		"no answer": "no answer",
		`connection error: desc = "transport: authentication handshake failed: x509: certificate has expired"`: "certificate has expired",
	} {
		if got := reason(text); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
