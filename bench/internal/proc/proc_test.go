//go:build unix

package proc_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/bench/internal/proc"
)

func shell(script, ready string) proc.Spec {
	return proc.Spec{Path: "/bin/sh", Args: []string{"-c", script}, Ready: ready}
}

func start(t *testing.T, spec proc.Spec) *proc.Process {
	t.Helper()
	p, err := proc.Start(spec)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Kill() })
	return p
}

func TestWaitReadyMatchesSplitLine(t *testing.T) {
	p := start(t, shell("echo starting; printf 'it is re'; printf 'ady now\\n' >&2; sleep 100", "is ready"))
	if err := p.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := p.Err(); err != nil {
		t.Errorf("Err of a running process = %v, want nil", err)
	}
}

func TestWaitReadyReportsOutputOfExitedProcess(t *testing.T) {
	p := start(t, shell("echo the disk is full; exit 3", "is ready"))
	err := p.WaitReady(t.Context())
	if err == nil || !strings.Contains(err.Error(), "the disk is full") || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("got %v", err)
	}
}

func TestWaitReadyHonorsContext(t *testing.T) {
	p := start(t, shell("sleep 100", "is ready"))
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := p.WaitReady(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

// Kill also ends the children that the process has started.
func TestKillEndsProcessGroup(t *testing.T) {
	file := filepath.Join(t.TempDir(), "child")
	p := start(t, shell("sleep 100 & echo $! >"+file+"; echo up; wait", "up"))
	if err := p.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	child, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Kill(); err != nil {
		t.Fatal(err)
	}
	deadline := time.Now().Add(10 * time.Second)
	for syscall.Kill(child, 0) == nil && !zombie(child) {
		if time.Now().After(deadline) {
			t.Fatalf("process %d outlived its group", child)
		}
		time.Sleep(time.Millisecond) // only the parent is notified when a process exits
	}
	if err := p.Kill(); err != nil {
		t.Errorf("second Kill: %v", err)
	}
}

// zombie reports whether a process has ended and its parent has not waited for it.
func zombie(pid int) bool {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err == nil && strings.Contains(string(text), ") Z ")
}

func TestStopKillsAfterTimeout(t *testing.T) {
	clean := start(t, shell("trap 'exit 0' TERM; echo up; while :; do sleep 0.01; done", "up"))
	deaf := start(t, shell("trap '' TERM; echo up; while :; do sleep 0.01; done", "up"))
	for name, p := range map[string]*proc.Process{"clean": clean, "deaf": deaf} {
		if err := p.WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := p.Stop(syscall.SIGTERM, 500*time.Millisecond); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		want := map[string]string{"clean": "exit status 0", "deaf": "signal: killed"}[name]
		if err := p.Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: ended with %v, want %s", name, err, want)
		}
	}
}

func TestLogFileHasOutputOfEveryStart(t *testing.T) {
	spec := shell("echo out; echo err >&2", "")
	spec.LogFile = filepath.Join(t.TempDir(), "log")
	for range 2 {
		<-start(t, spec).Ended()
	}
	if got, err := os.ReadFile(spec.LogFile); err != nil || string(got) != "out\nerr\nout\nerr\n" {
		t.Errorf("got %q, %v", got, err)
	}
}
