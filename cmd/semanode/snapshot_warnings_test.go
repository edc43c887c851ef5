package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/cluster"
)

func TestSnapshotRestoreWarnsOfUsedGeneration(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "sema.backup")
	dir := filepath.Join(t.TempDir(), "data")
	semanode(t, "snapshot", "save", file, "--endpoints", startEmbeddedNode(t).GRPCAddr()).mustSucceed(t)
	for i, step := range []struct {
		id, generation string
		warnings       int
	}{{"n1", "0", 0}, {"n2", "0", 0}, {"n1", "0", 1}, {"n1", "12", 0}, {"n1", "2", 1}} {
		got := runInProcess(t, nil, "snapshot", "restore", file, "--id", step.id, "--data-dir", dir+"/", "--drop-holds",
			"--peers", "n1=127.0.0.1:1,n2=127.0.0.1:2", "--generation", step.generation, "--log-store", "boltdb")
		if got.code != 0 || strings.Count(got.stderr, "tokens can repeat") != step.warnings {
			t.Fatalf("step %d: got exit code %d and %q, want %d warnings", i, got.code, got.stderr, step.warnings)
		}
		if err := os.Rename(dir, fmt.Sprint(dir, ".old", i)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSnapshotRestoreWithClockTokens(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "sema.backup")
	dir := filepath.Join(t.TempDir(), "data")
	node := startEmbeddedNode(t, func(cfg *cluster.Config) { cfg.ClockTokens = true })
	semanode(t, "snapshot", "save", file, "--endpoints", node.GRPCAddr()).mustSucceed(t)
	if got := runInProcess(t, nil, "snapshot", "inspect", file); !strings.Contains(got.stdout, "continue from the clock") {
		t.Errorf("inspect printed %q, want tokens from the clock", got.stdout)
	}
	for i, step := range []struct {
		generation, want string
		warnings         int
	}{{"0", "continue from the clock", 0}, {"0", "Check the clock", 0}, {"200", "200, tokens from", 0}, {"0", "Check the clock", 1}} {
		got := runInProcess(t, nil, "snapshot", "restore", file, "--id", "n1", "--data-dir", dir,
			"--peers", "n1=127.0.0.1:1", "--generation", step.generation, "--log-store", "boltdb")
		if !strings.Contains(got.stdout, step.want) || strings.Count(got.stderr, "tokens can repeat") != step.warnings {
			t.Fatalf("step %d: got %q and %q, want %q and %d warnings", i, got.stdout, got.stderr, step.want, step.warnings)
		}
		if err := os.Rename(dir, fmt.Sprint(dir, ".old", i)); err != nil {
			t.Fatal(err)
		}
	}
}
