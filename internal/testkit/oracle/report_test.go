package oracle_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testkit/oracle"
)

var update = flag.Bool("update", false, "update the golden files")

// brokenHistory returns a history that violates most guarantees.
func brokenHistory() (oracle.History, oracle.Journal) {
	h := newHistory(
		acquired("worker-1", 0, 0.2, 1),
		withPlace(waited("worker-2", 1, 12, 3), 1.5, 1),
		waited("worker-3", 2, 11, 2),
		withError(touched("worker-1", 4, 4.1, 1), oracle.NotHeld),
		showing(9, found("worker-4", 5, 5.1, 7)),
		unknown(released("worker-3", 14, 14.5, 2)),
		pending(released("worker-2", 13, 0, 3)),
		acquired("worker-5", 13.2, 13.4, 4),
	)
	h.Holds = []oracle.Hold{lostHandle(3, "worker-3", 2, 11, 14, 13.5)}
	return h, newJournal(logAcquire(1), logWait(3), logWait(2), logRelease(1), logRelease(2), logRelease(3), logAcquire(8))
}

func TestReport(t *testing.T) {
	h, j := brokenHistory()
	r := oracle.Check(h, j, oracle.Limits{MinOps: 100})
	expect(t, r, "enough", "genuine", "tokens rise", "exclusion", "nothing lost", "told in time", "first come, first served", "linearizable")
	golden(t, "broken.txt", r.String())
	h = newHistory(acquired("worker-1", 0, 0.2, 1), released("worker-1", 1, 2, 1))
	golden(t, "kept.txt", oracle.Check(h, nil, oracle.Limits{}).String())
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("the report differs from %s (run go test -update to accept it):\n%s", file, got)
	}
}

func TestDrawing(t *testing.T) {
	h := newHistory(acquired("x", 0, 1, 1), released("x", 2, 3, 1), acquired("y", 4, 5, 2), notFound("z", 6, 7))
	for i := range h.Ops {
		h.Ops[i].Name = "jobs/night ly"
		h.Ops[i].Info.Name = ""
	}
	dir := t.TempDir()
	r := oracle.Linearizable(h, nil, oracle.Limits{Drawings: dir})
	expect(t, r, "linearizable")
	want := filepath.Join(dir, "linearizable-jobs%2Fnight%20ly.html")
	if r.Violations[0].File != want || !strings.Contains(r.String(), "drawing: "+want) {
		t.Fatalf("drawn in %q, want %q", r.Violations[0].File, want)
	}
	drawing, err := os.ReadFile(want)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"z, call 4: get", "not found", "y, call 3: acquire", "token 2 ends", "held with token 2"} {
		if !strings.Contains(string(drawing), line) {
			t.Errorf("the drawing lacks %q", line)
		}
	}
}

// Of a long history only the part around a violation is drawn. Names may be long.
func TestDrawingOfALongHistory(t *testing.T) {
	var ops []oracle.Op
	for i := range 400 {
		at := float64(i)
		token := uint64(i + 1)
		ops = append(ops, acquired("x", at, at+0.1, token), found("y", at+0.2, at+0.3, token), released("x", at+0.5, at+0.6, token), notFound("y", at+0.7, at+0.8))
	}
	ops[4*200+3] = found("y", 200.7, 200.8, 150)
	name := strings.Repeat("long/", 100)
	h := newHistory(ops...)
	for i := range h.Ops {
		h.Ops[i].Name = name
		h.Ops[i].Info.Name = ""
	}
	r := oracle.Linearizable(h, nil, oracle.Limits{Drawings: t.TempDir()})
	expect(t, r, "linearizable")
	drawing, err := os.ReadFile(r.Violations[0].File)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(drawing), ", call "); n < 20 || n > 400 {
		t.Errorf("%d calls are drawn", n)
	}
	if !strings.Contains(string(drawing), "200.700s") {
		t.Error("the drawing lacks the violating call")
	}
}

func TestDrawingThatCannotBeWritten(t *testing.T) {
	h := newHistory(acquired("x", 0, 1, 1), notFound("z", 2, 3))
	r := oracle.Linearizable(h, nil, oracle.Limits{Drawings: filepath.Join(t.TempDir(), "nowhere")})
	expect(t, r, "linearizable")
	if v := r.Violations[0]; v.File != "" || !strings.Contains(v.Text, "failed to write the drawing") {
		t.Errorf("%+v", v)
	}
}
