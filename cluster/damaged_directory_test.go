package cluster_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

// usedDirectory runs a node until its directory has a snapshot followed by log entries. It stops the
// node and returns its configuration.
func usedDirectory(t *testing.T, store cluster.LogStore) cluster.Config {
	t.Helper()
	h := newRealHarness(t, 1, func(c *cluster.Config) {
		c.SnapshotInterval = 10 * time.Millisecond
		c.SnapshotThreshold = 50
		c.TrailingLogs = 20
		c.LogStore = store
	})
	node := h.start("n1")
	h.leader()
	for i := 0; node.LastSnapshot() == "0" || i%50 != 0; i++ {
		acquire(t, node, fmt.Sprintf("held/%d", i), "alice", time.Hour)
	}
	acquire(t, node, "last", "alice", time.Hour)
	h.close("n1")
	return h.cfgs["n1"]
}

// These files have no checksum and can still be parsed after the change, so the node must validate
// their contents.
func TestOpenRejectsDamagedDirectory(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	used := usedDirectory(t, cluster.BoltDB)
	meta := func(field, value string) func(*testing.T, string) {
		return editFiles("snapshots/*/meta.json", `"`+field+`":("[^"]*"|\d+)`, `"`+field+`":`+value)
	}
	for name, c := range map[string]struct {
		damage func(t *testing.T, dir string)
		want   string
	}{
		"snapshot index too high":  {meta("Index", "90000"), "index 90000"},
		"wrong snapshot term":      {meta("Term", "9"), "term 9"},
		"unknown snapshot version": {meta("Version", "77"), "version 77"},
		"invalid cluster ID":       {editFiles("node.json", `"clusterId": "..`, `"clusterId": "zz`), "node.json is damaged"},
		"invalid peers":            {editFiles("node.json", `"peers": "[^"]*"`, `"peers": "xx"`), "node.json is damaged"},
		"unknown entry type": {editLog(func(e *raft.Log) bool {
			e.Type = 77
			return true
		}), "is damaged: entry"},
		"command changed to a barrier": {editLog(func(e *raft.Log) bool {
			was := e.Type
			e.Type = raft.LogBarrier
			return was == raft.LogCommand
		}), "is damaged: entry"},
		"undecodable membership": {editLog(func(e *raft.Log) bool {
			e.Type = raft.LogConfiguration
			e.Data = []byte{0xff, 1, 2}
			return true
		}), "is damaged: entry"},
		"entry from a future term": {editLog(func(e *raft.Log) bool {
			e.Term += 2
			return true
		}), "is intact but mixes entries from two histories"},
		"newer entry format": {editLog(func(e *raft.Log) bool {
			was := e.Type
			if was == raft.LogCommand {
				e.Data[0] = 2
			}
			return was == raft.LogCommand
		}), "format version 2 (this build supports 1); the data on disk is intact: start this node with the semanode version that it last ran, or a newer one"},
		"current term older than the log": {func(t *testing.T, dir string) {
			withLog(t, dir, func(s *raftboltdb.BoltStore) error { return s.SetUint64([]byte("CurrentTerm"), 0) })
		}, "the node is in term 0: either a deposed leader running an older version sent the entry"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := used
			cfg.DataDir = t.TempDir()
			if err := os.CopyFS(cfg.DataDir, os.DirFS(used.DataDir)); err != nil {
				t.Fatal(err)
			}
			c.damage(t, cfg.DataDir)
			node, err := cluster.Open(context.Background(), cfg)
			if err == nil {
				node.Close()
				t.Fatal("Open succeeded")
			}
			if !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
				t.Fatalf("got %v\nwant one line with %q", err, c.want)
			}
		})
	}
	node, err := cluster.Open(context.Background(), used)
	if err != nil {
		t.Fatalf("intact directory: %v", err)
	}
	defer node.Close()
	testutil.Eventually(t, "the last acknowledged lock is held", func() error {
		_, err := node.Get(context.Background(), "last")
		return err
	})
}

func TestOpenRejectsDamagedSegments(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	used := usedDirectory(t, cluster.WAL)
	for name, c := range map[string]struct {
		damage func(t *testing.T, dir string)
		want   string
	}{
		"flipped bit in the middle":     {func(t *testing.T, dir string) { flipBit(t, newestSegment(t, dir), 300) }, "a complete append follows"},
		"flipped bit in the last entry": {func(t *testing.T, dir string) { flipBit(t, newestSegment(t, dir), segmentLength(t, dir)-20) }, "no missing sector"},
		"truncated segment": {func(t *testing.T, dir string) {
			if err := os.Truncate(newestSegment(t, dir), int64(segmentLength(t, dir)-20)); err != nil {
				t.Fatal(err)
			}
		}, "is truncated"},
		"zeroed last entry": {func(t *testing.T, dir string) {
			path := newestSegment(t, dir)
			at := segmentLength(t, dir)
			data := readFile(t, path)
			clear(data[at-at%512:])
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
		}, "later entries are lost"},
		"missing segment": {func(t *testing.T, dir string) {
			if err := os.Remove(newestSegment(t, dir)); err != nil {
				t.Fatal(err)
			}
		}, "is missing"},
		"missing wal directory": {func(t *testing.T, dir string) {
			if err := os.RemoveAll(filepath.Join(dir, "wal")); err != nil {
				t.Fatal(err)
			}
		}, "is missing"},
		"missing segment table": {func(t *testing.T, dir string) {
			withLog(t, dir, func(s *raftboltdb.BoltStore) error { return s.Set([]byte("LogSegments"), nil) })
		}, "segment table is missing"},
		"corrupt segment table": {func(t *testing.T, dir string) {
			withLog(t, dir, func(s *raftboltdb.BoltStore) error { return s.Set([]byte("LogSegments"), []byte("1234{}")) })
		}, "checksum mismatch in the segment table"},
		"current term older than the log": {func(t *testing.T, dir string) {
			withLog(t, dir, func(s *raftboltdb.BoltStore) error { return s.SetUint64([]byte("CurrentTerm"), 0) })
		}, "the node is in term 0: either a deposed leader running an older version sent the entry"},
		"corrupt raft.db":        {func(t *testing.T, dir string) { flipBit(t, filepath.Join(dir, "raft.db"), 30) }, "meta page 0 is damaged"},
		"unknown log store":      {editFiles("node.json", `"logStore": "wal"`, `"logStore": "tape"`), "node.json is damaged"},
		"newer directory format": {editFiles("node.json", `"format": 2`, `"format": 4`), "use the semanode version that wrote it"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := copyDirectory(t, used)
			c.damage(t, cfg.DataDir)
			node, err := cluster.Open(context.Background(), cfg)
			if err == nil {
				node.Close()
				t.Fatal("Open succeeded")
			}
			if !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
				t.Fatalf("got %v\nwant one line with %q", err, c.want)
			}
		})
	}
}

// segmentLength returns the number of bytes written to the newest segment. The rest of the file is
// zeros.
func segmentLength(t *testing.T, dir string) int {
	t.Helper()
	return len(bytes.TrimRight(readFile(t, newestSegment(t, dir)), "\x00"))
}

// editFiles returns a function that replaces a pattern in the files that match glob. It fails the test
// if no file matches or if one lacks the pattern.
func editFiles(glob, pattern, replacement string) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		t.Helper()
		paths, err := filepath.Glob(filepath.Join(dir, glob))
		if err != nil || len(paths) == 0 {
			t.Fatalf("no file matches %s: %v", glob, err)
		}
		for _, path := range paths {
			before, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			after := regexp.MustCompile(pattern).ReplaceAll(before, []byte(replacement))
			if bytes.Equal(before, after) {
				t.Fatalf("%s does not match %s", path, pattern)
			}
			if err := os.WriteFile(path, after, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// editLog returns a function that passes log entries to change, newest first, and stores the first one
// for which change returns true.
func editLog(change func(*raft.Log) bool) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		t.Helper()
		withLog(t, dir, func(s *raftboltdb.BoltStore) error {
			last, err := s.LastIndex()
			if err != nil {
				return err
			}
			for i := last; ; i-- {
				var entry raft.Log
				if err := s.GetLog(i, &entry); err != nil {
					return err
				}
				if change(&entry) {
					return s.StoreLog(&entry)
				}
			}
		})
	}
}

func withLog(t *testing.T, dir string, do func(*raftboltdb.BoltStore) error) {
	t.Helper()
	s, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := do(s); err != nil {
		t.Fatal(err)
	}
}

// A node crashed after it installed a snapshot but before Raft removed the old log, which ends before
// the snapshot. It must continue from the snapshot and leave no gap in its log.
func TestOpenDiscardsLogBehindSnapshot(t *testing.T) {
	t.Parallel()
	for _, store := range []cluster.LogStore{cluster.WAL, cluster.BoltDB} {
		t.Run(string(store), func(t *testing.T) {
			t.Parallel()
			h := newRealHarness(t, 1, func(c *cluster.Config) {
				c.SnapshotInterval = 10 * time.Millisecond
				c.SnapshotThreshold = 50
				c.TrailingLogs = 5
				c.LogStore = store
			})
			node := h.start("n1")
			h.leader()
			acquire(t, node, "early", "alice", time.Hour)
			h.close("n1")
			cfg := copyDirectory(t, h.cfgs["n1"])
			node = h.start("n1")
			h.leader()
			for i := 0; node.LastSnapshot() == "0"; i++ {
				acquire(t, node, fmt.Sprintf("held/%d", i), "alice", time.Hour)
			}
			h.close("n1")
			snapshots := filepath.Join(h.cfgs["n1"].DataDir, "snapshots")
			if err := os.RemoveAll(filepath.Join(cfg.DataDir, "snapshots")); err != nil {
				t.Fatal(err)
			}
			if err := os.CopyFS(filepath.Join(cfg.DataDir, "snapshots"), os.DirFS(snapshots)); err != nil {
				t.Fatal(err)
			}
			withLog(t, cfg.DataDir, func(s *raftboltdb.BoltStore) error { return s.SetUint64([]byte("CurrentTerm"), 9) })
			h.cfgs["n1"] = cfg
			for range 2 {
				node = h.start("n1")
				h.leader()
				for _, name := range []string{"early", "held/0", "held/20"} {
					if _, err := node.Get(context.Background(), name); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				}
				acquire(t, node, fmt.Sprintf("late/%d", node.LastIndex()), "alice", time.Hour)
				if first, snapshot := fmt.Sprint(node.FirstIndex()-1), node.LastSnapshot(); len(first) < len(snapshot) {
					t.Errorf("the log begins after entry %s, but the snapshot ends at entry %s", first, snapshot)
				}
				h.close("n1")
			}
		})
	}
}

// Raft never cleans up after a crash during the creation or removal of a snapshot, so the node does. A
// snapshot without metadata counts as corruption only if there are too few newer ones.
func TestOpenRemovesUnfinishedSnapshots(t *testing.T) {
	t.Parallel()
	cfg := usedDirectory(t, cluster.WAL)
	elsewhere := cfg.DataDir + "[1]*" // the name must not be interpreted as a glob
	if err := os.Rename(cfg.DataDir, elsewhere); err != nil {
		t.Fatal(err)
	}
	cfg.DataDir = elsewhere
	node, err := cluster.Open(context.Background(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := node.WaitLeader(context.Background()); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "there are two snapshots", func() error {
		acquire(t, node, fmt.Sprintf("again/%d", node.LastIndex()), "alice", time.Hour)
		if found, err := os.ReadDir(filepath.Join(cfg.DataDir, "snapshots")); err != nil || len(found) < 2 {
			return fmt.Errorf("%v, %v", found, err)
		}
		return nil
	})
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	var unfinished []string
	for _, name := range []string{"2-7777-1.tmp", "1-1-1", "2-2-2"} {
		path := filepath.Join(cfg.DataDir, "snapshots", name)
		if err := os.MkdirAll(path, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(path, "state.bin"), make([]byte, 100), 0o600); err != nil {
			t.Fatal(err)
		}
		unfinished = append(unfinished, path)
	}
	newest := filepath.Join(cfg.DataDir, "snapshots", "2-7777-1")
	if err := os.Mkdir(newest, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.Open(context.Background(), cfg); err == nil || !strings.Contains(err.Error(), newest+"/meta.json is damaged") {
		t.Fatalf("got %v, want an error about the newest snapshot's metadata", err)
	}
	if err := os.Remove(newest); err != nil {
		t.Fatal(err)
	}
	if node, err = cluster.Open(context.Background(), cfg); err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	for _, path := range unfinished {
		if exists(path) {
			t.Errorf("%s was not removed", path)
		}
	}
}

// The first start crashed between the two writes of the bootstrap.
func TestOpenResumesInterruptedBootstrap(t *testing.T) {
	t.Parallel()
	h := newRealHarness(t, 1, nil)
	h.start("n1")
	h.close("n1")
	cfg := h.cfgs["n1"]
	editFiles("node.json", `"bootstrapped": true`, `"bootstrapped": false`)(t, cfg.DataDir)
	if err := os.Remove(filepath.Join(cfg.DataDir, "raft.db")); err != nil {
		t.Fatal(err)
	}
	withLog(t, cfg.DataDir, func(s *raftboltdb.BoltStore) error {
		return s.Set([]byte("CurrentTerm"), binary.BigEndian.AppendUint64(nil, 1))
	})
	h.start("n1")
	h.leader()
}

// A first start with the wrong address fails after it has claimed the directory. A start with the
// corrected address must not be rejected as belonging to another cluster.
func TestFailedFirstStartCanBeCorrected(t *testing.T) {
	t.Parallel()
	h := newRealHarness(t, 1, nil)
	wrong := h.cfgs["n1"]
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	wrong.RaftAddr = taken.Addr().String()
	wrong.Peers = []cluster.Peer{{ID: "n1", Addr: wrong.RaftAddr}}
	if node, err := cluster.Open(context.Background(), wrong); err == nil {
		node.Close()
		t.Fatal("Open succeeded")
	}
	if _, err := cluster.ReadFounding(wrong.DataDir); err != nil {
		t.Fatalf("the failed start did not claim the directory: %v", err)
	}
	h.start("n1")
	h.leader()
}
