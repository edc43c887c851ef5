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
	}{{"n1", "200", 0}, {"n2", "200", 0}, {"n1", "200", 1}, {"n1", "212", 0}, {"n1", "202", 1}} {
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

func TestSnapshotRestoreContinuesFromClock(t *testing.T) {
	for name, smallTokens := range map[string]bool{"clock tokens": false, "small tokens": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "sema.backup")
			dir := filepath.Join(t.TempDir(), "data")
			node := startEmbeddedNode(t, func(cfg *cluster.Config) { cfg.Host.SmallTokens = smallTokens })
			semanode(t, "snapshot", "save", file, "--endpoints", node.GRPCAddr()).mustSucceed(t)
			expectContains(t, runInProcess(t, nil, "snapshot", "inspect", file).stdout, "continue from the clock")
			for i, step := range []struct {
				generation, want string
				warnings         int
			}{{"0", "continue from the clock", 0}, {"0", "Check the clock", 0}, {"200", "200, tokens from", 0}, {"0", "Check the clock", 1}} {
				got := runInProcess(t, nil, "snapshot", "restore", file, "--id", "n1", "--data-dir", dir,
					"--peers", "n1=127.0.0.1:1", "--generation", step.generation, "--log-store", "boltdb")
				if !strings.Contains(got.stdout, step.want) || strings.Count(got.stderr, "tokens can repeat") != step.warnings {
					t.Fatalf("step %d: got %q and %q, want %q and %d warnings", i, got.stdout, got.stderr, step.want, step.warnings)
				}
				must(t, os.Rename(dir, fmt.Sprint(dir, ".old", i)))
			}
		})
	}
}

func TestSnapshotRestoreWarnsOfTokensAheadOfClock(t *testing.T) {
	t.Parallel()
	first := filepath.Join(t.TempDir(), "first.backup")
	semanode(t, "snapshot", "save", first, "--endpoints", startEmbeddedNode(t).GRPCAddr()).mustSucceed(t)
	node := startEmbeddedNode(t, func(cfg *cluster.Config) {
		semanode(t, "snapshot", "restore", first, "--id", cfg.ID, "--data-dir", cfg.DataDir,
			"--peers", cfg.ID+"="+cfg.RaftAddr, "--generation", "200").mustSucceed(t)
	})
	ahead := filepath.Join(t.TempDir(), "ahead.backup")
	saved := semanode(t, "snapshot", "save", ahead, "--endpoints", node.GRPCAddr()).mustSucceed(t)
	expectContains(t, saved, "generation 201, tokens from ")
	restored := semanode(t, "snapshot", "restore", ahead, "--id", "n1", "--data-dir", t.TempDir(),
		"--peers", "n1=127.0.0.1:1", "--log-store", "boltdb").mustSucceed(t)
	expectContains(t, restored, "201, tokens from ", "--generation higher than every earlier one")
}
