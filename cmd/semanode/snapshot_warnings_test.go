package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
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
