//go:build unix

package main

import (
	"bytes"
	"context"
	"flag"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/load"
)

// TestMain lets the test binary act as the benchmark's child processes.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "peer" {
		main()
		return
	}
	os.Exit(m.Run())
}

// TestRunWritesDocument runs the whole benchmark briefly for one peer, from starting processes to writing the document.
func TestRunWritesDocument(t *testing.T) {
	if testing.Short() {
		t.Skip("builds and starts three nodes")
	}
	dir, out := t.TempDir(), filepath.Join(t.TempDir(), "figures.md")
	args := []string{"-only", "sema", "-workers", "4", "-clients", "4", "-waiters", "4", "-duration", "200ms", "-warmup", "50ms", "-rounds", "1", "-idle", "20", "-idle-for", "100ms", "-failover", "1", "-rolling", "0", "-dir", dir, "-out", out}
	var stdout, progress bytes.Buffer
	if err := run(t.Context(), args, &stdout, &progress); err != nil {
		t.Fatalf("%v\n%s", err, progress.String())
	}
	pg, err := read(out)
	if err != nil {
		t.Fatal(err)
	}
	nested := 0
	for name, section := range pg {
		var cases []workload.Case
		for _, r := range section.Runs {
			if name == report.Transfers && r.Column == "Sema, nested" {
				nested++
			} else {
				cases = append(cases, r.Case())
			}
			if !strings.HasPrefix(r.Column, report.Ours) || r.Errors > 0 || r.CyclesPerSecond <= 0 || r.P99Ms < r.P50Ms {
				t.Errorf("%+v", r)
			}
		}
		if want := section.Settings.Cases(name); len(cases) != len(want) {
			t.Errorf("section %s has the cases %v, want %v", name, cases, want)
		}
	}
	if nested != 4 {
		t.Errorf("got %d runs with nested locks, want 4", nested)
	}
	if len(pg) != len(report.Sections())-1 || len(pg[report.Failover].Outages) != 2 {
		t.Errorf("got %d sections and the outages %+v; want all sections but one, and two outages", len(pg), pg[report.Failover].Outages)
	}
	if idle := pg[report.Idle].Idle; runtime.GOOS == "linux" && (len(idle) != 1 || idle[0].Sockets[0] < 20 || idle[0].Nodes[0] == 0) {
		t.Errorf("idle clients: %+v; want a connection to the leader for each", idle)
	}
	document, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"figures-cycles.svg", "figures-p50.svg"} {
		if !bytes.Contains(document, []byte(text)) {
			t.Errorf("the document does not show %s", text)
		}
		if _, err := os.Stat(filepath.Join(filepath.Dir(out), text)); err != nil {
			t.Error(err)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	if err := run(t.Context(), []string{"-render", "-out", out}, io.Discard, io.Discard); err != nil {
		t.Fatal(err)
	}
	if again, err := os.ReadFile(out); err != nil || !bytes.Equal(again, document) {
		t.Errorf("rendered again, the document differs: %v", err)
	}
	if err := run(t.Context(), []string{"-rolling-only", "-rolling", "2", "-dir", dir, "-out", out}, io.Discard, &progress); err != nil {
		t.Fatalf("%v\n%s", err, progress.String())
	}
	updated, err := read(out)
	if rolling := updated[report.Rolling].Rolling; err != nil || rolling == nil || len(rolling.Seconds) != 2 {
		t.Errorf("after -rolling-only: %+v, %v; want two kills", rolling, err)
	}
	if delete(updated, report.Rolling); !reflect.DeepEqual(updated, pg) {
		t.Error("-rolling-only changed other sections")
	}
}

func TestCasesWriteProfiles(t *testing.T) {
	if testing.Short() {
		t.Skip("builds and starts a node")
	}
	profiles := t.TempDir()
	args := []string{"-only", "sema", "-cases", "cycle/each/2", "-single", "-duration", "200ms", "-warmup", "0s", "-rounds", "1", "-dir", t.TempDir(), "-profile", profiles}
	var stdout bytes.Buffer
	if err := run(t.Context(), args, &stdout, io.Discard); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(stdout.String(), "| cycle/each/2 | Sema |") {
		t.Errorf("the case is missing from the output:\n%s", &stdout)
	}
	for _, role := range []string{"load", "leader"} {
		if info, err := os.Stat(filepath.Join(profiles, "sema-cycle-each-2-"+role+".pprof")); err != nil || info.Size() == 0 {
			t.Errorf("the %s profile is missing or empty: %v", role, err)
		}
	}
}

func TestInterruptRemovesData(t *testing.T) {
	if testing.Short() {
		t.Skip("builds and starts three nodes")
	}
	ctx, cancel := context.WithCancel(t.Context())
	dir := t.TempDir()
	progress := writerFunc(func(text []byte) {
		if bytes.Contains(text, []byte("cycle/")) { // the first measurement has finished
			cancel()
		}
	})
	err := run(ctx, []string{"-only", "sema", "-workers", "1", "-duration", "100ms", "-warmup", "0s", "-rounds", "1000", "-dir", dir, "-out", ""}, io.Discard, progress)
	if ctx.Err() == nil || err == nil {
		t.Errorf("got %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) { f(p); return len(p), nil }

func TestParseOptions(t *testing.T) {
	o, err := parse([]string{"-only", "sema,etcd", "-workers", "1, 8", "-sema-flags", "--log-store wal", "-out", ""}, io.Discard)
	if err != nil || !o.wants("etcd") || o.wants("redis") || !slices.Equal(o.workers, []int{1, 8}) || !slices.Equal(o.semaFlags, []string{"--log-store", "wal"}) {
		t.Errorf("%+v, %v", o, err)
	}
	if o, err := parse([]string{"-out", ""}, io.Discard); err != nil || !o.wants("redis") || !slices.Equal(o.sections, report.Sections()) {
		t.Errorf("%+v, %v", o, err)
	}
	_, err = parse([]string{"-only", "zookeeper", "-workloads", "sleep", "-workers", "0", "-rounds", "0", "-duration", "-1s", "-pin", "-out", "nowhere/x.md"}, io.Discard)
	for _, want := range []string{"zookeeper", "sleep", "0 workers", "-rounds", "-duration", "-pin", "nowhere"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not in %v", want, err)
		}
	}
	if _, err := parse([]string{"-h"}, io.Discard); err != flag.ErrHelp {
		t.Errorf("-h: %v", err)
	}
}

func TestHandoffsCountChangesOfHolder(t *testing.T) {
	var h handoffs
	dial := h.count(func(int) (load.Locker, error) { return granted{}, nil })
	a, _ := dial(0)
	b, _ := dial(1)
	for _, l := range []load.Locker{a, a, a, b} {
		if err := l.Lock(t.Context(), "x"); err != nil {
			t.Fatal(err)
		}
	}
	if got := h.changedShare(); got != 0.5 {
		t.Errorf("changedShare = %v, want 0.5: the first and the last of four grants", got)
	}
}

// granted is a Locker that grants everything.
type granted struct{ load.Locker }

func (granted) Lock(context.Context, string) error { return nil }
