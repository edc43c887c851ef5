package cluster_test

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

var kills = flag.Int("kills", testutil.Scale(3, 12), "number of log conversions to kill")

// If convertEnv is set, the test binary converts a log and exits. The value has the form DIR=STORE.
const convertEnv = "SEMA_TEST_CONVERT"

func runConvert(what string) {
	dir, to, _ := strings.Cut(what, "=")
	fmt.Println("begins")
	if err := cluster.ConvertLog(context.Background(), dir, cluster.LogStore(to), nil); err != nil {
		panic(err)
	}
	os.Exit(0)
}

func convert(t *testing.T, dir string, to cluster.LogStore) {
	t.Helper()
	if err := cluster.ConvertLog(context.Background(), dir, to, nil); err != nil {
		t.Fatal(err)
	}
}

func logEntries(t *testing.T, dir string) []*raft.Log {
	t.Helper()
	entries, err := cluster.LogEntries(dir)
	if err != nil {
		t.Fatal(err)
	}
	return entries
}

func copyDirectory(t *testing.T, cfg cluster.Config) cluster.Config {
	t.Helper()
	from := cfg.DataDir
	cfg.DataDir = t.TempDir()
	if err := os.CopyFS(cfg.DataDir, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return cfg
}

// The log is converted to the other store and back, and a node runs after each step. The entries must
// stay identical, and no acknowledged lock may be lost.
func TestConvertPreservesLog(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	cfg := usedDirectory(t, cluster.BoltDB)
	for i, to := range []cluster.LogStore{cluster.WAL, cluster.WAL, cluster.BoltDB, cluster.WAL} {
		want := logEntries(t, cfg.DataDir)
		convert(t, cfg.DataDir, to)
		if got := logEntries(t, cfg.DataDir); !slices.EqualFunc(got, want, cluster.SameEntry) {
			t.Fatalf("the log changed: %d entries before, %d after", len(want), len(got))
		}
		if left := exists(filepath.Join(cfg.DataDir, "wal")); left != (to == cluster.WAL) {
			t.Errorf("after conversion to %s, the wal directory exists: %t", to, left)
		}
		cfg.LogStore = "" // use the directory's store
		node, err := cluster.Open(context.Background(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "the node serves reads", func() error {
			_, err := node.Get(context.Background(), "last")
			for j := range i {
				_, err2 := node.Get(context.Background(), fmt.Sprintf("later/%d", j))
				err = errors.Join(err, err2)
			}
			if errors.Is(err, sema.ErrNotFound) {
				t.Fatalf("an acknowledged lock is missing after the conversion to %s: %v", to, err)
			}
			return err
		})
		acquire(t, node, fmt.Sprintf("later/%d", i), "alice", time.Hour)
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// If the configured log store differs from the directory's, Open fails with an error that names the
// conversion command.
func TestOpenRejectsDifferentLogStore(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	for actual, other := range map[cluster.LogStore]cluster.LogStore{cluster.WAL: cluster.BoltDB, cluster.BoltDB: cluster.WAL} {
		cfg := usedDirectory(t, actual)
		cfg.LogStore = other
		_, err := cluster.Open(context.Background(), cfg)
		for _, want := range []string{"stores its log in " + string(actual), "semanode log-store convert --data-dir " + cfg.DataDir + " --to " + string(other)} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Fatalf("got %v, want an error with %q", err, want)
			}
		}
		for _, configured := range []cluster.LogStore{"", actual} {
			cfg.LogStore = configured
			node, err := cluster.Open(context.Background(), cfg)
			if err != nil {
				t.Fatalf("open with store %q: %v", configured, err)
			}
			if err := node.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestFailedConvertKeepsLog(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	inBolt := usedDirectory(t, cluster.BoltDB)
	inWAL := usedDirectory(t, cluster.WAL)
	running := startRealHarness(t, 1, nil)
	for name, c := range map[string]struct {
		dir  func(t *testing.T) string
		to   cluster.LogStore
		want string
	}{
		"running node":    {func(*testing.T) string { return running.cfgs["n1"].DataDir }, cluster.BoltDB, "in use by another process"},
		"empty directory": {func(t *testing.T) string { return t.TempDir() }, cluster.WAL, "not a node's data directory"},
		"unknown store":   {func(*testing.T) string { return inBolt.DataDir }, "tape", `invalid to "tape"`},
		"corrupt entry":   {func(t *testing.T) string { return copyWithCorruptEntry(t, inBolt) }, cluster.WAL, "is damaged: entry"},
		"corrupt segment": {func(t *testing.T) string {
			dir := copyDirectory(t, inWAL).DataDir
			flipBit(t, newestSegment(t, dir), 100)
			return dir
		}, cluster.BoltDB, ".wal is damaged"},
		"corrupt segment in the target store": {func(t *testing.T) string {
			dir := copyDirectory(t, inWAL).DataDir
			flipBit(t, newestSegment(t, dir), 100)
			return dir
		}, cluster.WAL, ".wal is damaged"},
		"missing votes": {func(t *testing.T) string {
			dir := copyDirectory(t, inWAL).DataDir
			if err := os.Remove(filepath.Join(dir, "raft.db")); err != nil {
				t.Fatal(err)
			}
			return dir
		}, cluster.BoltDB, "has lost its log"},
		"outdated node.json": {func(t *testing.T) string {
			dir := copyDirectory(t, inWAL).DataDir
			editFiles("node.json", `"format": 2`, `"format": 1`)(t, dir)
			editFiles("node.json", `,\s*"logStore": "wal"`, ``)(t, dir)
			return dir
		}, cluster.WAL, "node.json was replaced with another copy"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := c.dir(t)
			before := listFiles(t, dir)
			err := cluster.ConvertLog(context.Background(), dir, c.to, nil)
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
				t.Fatalf("got %v\nwant one line with %q", err, c.want)
			}
			if after := listFiles(t, dir); before != after {
				t.Errorf("the directory changed:\n%s\n%s", before, after)
			}
		})
	}
	t.Run("canceled", func(t *testing.T) {
		cfg := copyDirectory(t, inBolt)
		ctx, cancel := context.WithCancelCause(context.Background())
		stop := errors.New("stop")
		err := cluster.ConvertLog(ctx, cfg.DataDir, cluster.WAL, func(_, _ uint64) { cancel(stop) })
		if !errors.Is(err, stop) || !strings.Contains(err.Error(), "still stored in boltdb") {
			t.Fatal(err)
		}
		if got, want := logEntries(t, cfg.DataDir), logEntries(t, inBolt.DataDir); !slices.EqualFunc(got, want, cluster.SameEntry) {
			t.Fatal("the log changed")
		}
		node, err := cluster.Open(context.Background(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		if exists(filepath.Join(cfg.DataDir, "wal")) {
			t.Error("the partial wal directory was not removed")
		}
	})
}

// A conversion that is killed at a random moment leaves a complete log in one of the stores, and the
// next conversion succeeds.
func TestConvertIsKilled(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	h := startRealHarness(t, 1, func(c *cluster.Config) { c.LogStore = cluster.BoltDB })
	h.writeEntries(testutil.Scale(1000, 3000))
	h.close("n1")
	dir := h.cfgs["n1"].DataDir
	want := logEntries(t, dir)
	to := cluster.WAL
	begun := time.Now()
	convert(t, dir, to)
	full := time.Since(begun)
	moved := map[bool]int{}
	needsExtraKill := func(i int) bool { return moved[false] == 0 && i < *kills+20 }
	for i := 0; i < *kills || needsExtraKill(i); i++ {
		if i >= *kills {
			full /= 2 // Every kill came too late so far.
		}
		if strings.Contains(string(readFile(t, filepath.Join(dir, "node.json"))), string(cluster.WAL)) {
			to = cluster.BoltDB
		} else {
			to = cluster.WAL
		}
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), convertEnv+"="+dir+"="+string(to))
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReader(out).ReadString('\n'); line != "begins\n" {
			t.Fatalf("%q, %v", line, err)
		}
		<-time.After(rand.N(full * 5 / 4))
		h.sigkill(cmd)
		if got := logEntries(t, dir); !slices.EqualFunc(got, want, cluster.SameEntry) {
			t.Fatalf("the killed conversion to %s changed the log: %d entries before, %d after", to, len(want), len(got))
		}
		moved[strings.Contains(string(readFile(t, filepath.Join(dir, "node.json"))), string(cluster.WAL)) == (to == cluster.WAL)]++
	}
	t.Logf("%d kills: %d after the switch to the new store, %d before", *kills, moved[true], moved[false])
	if moved[false] == 0 {
		t.Error("no conversion was killed before it finished")
	}
	convert(t, dir, cluster.BoltDB)
	h.start("n1")
	h.leader()
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// listFiles returns the paths and sizes of all files under dir.
func listFiles(t *testing.T, dir string) string {
	t.Helper()
	var list strings.Builder
	if err := filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			fmt.Fprintf(&list, "%s %d\n", path, info.Size())
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return list.String()
}

func copyWithCorruptEntry(t *testing.T, cfg cluster.Config) string {
	t.Helper()
	dir := copyDirectory(t, cfg).DataDir
	editLog(func(e *raft.Log) bool {
		e.Type = 77
		return true
	})(t, dir)
	return dir
}

func newestSegment(t *testing.T, dir string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no segments: %v", err)
	}
	return paths[len(paths)-1]
}

// flipBit inverts one bit of the byte at the given offset.
func flipBit(t *testing.T, path string, at int) {
	t.Helper()
	data := readFile(t, path)
	data[at] ^= 1
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}
