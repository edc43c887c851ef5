package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/backup"
	"github.com/semanode/sema/internal/testutil"
)

// cheapStore is the log store for restores that do not depend on it. With WAL, each would create and
// check a segment of the default size.
const cheapStore = cluster.BoltDB

// restoreAll restores a backup to a new cluster of the same size, without starting it.
func (h *harness) restoreAll(file []byte, tune func(*cluster.RestoreConfig)) (*harness, cluster.Restored) {
	h.t.Helper()
	fresh := newDiskHarness(h.t, len(h.cfgs), nil)
	var restored cluster.Restored
	for id, cfg := range fresh.cfgs {
		rc := cluster.RestoreConfig{ID: id, DataDir: cfg.DataDir, Peers: cfg.Peers, LogStore: cheapStore}
		if tune != nil {
			tune(&rc)
		}
		r, err := cluster.Restore(context.Background(), rc, bytes.NewReader(file))
		if err != nil {
			h.t.Fatal(err)
		}
		if restored.Founding.ClusterID != "" && restored.Founding.ClusterID != r.Founding.ClusterID {
			h.t.Fatalf("the nodes were restored to different clusters: %+v and %+v", restored, r)
		}
		restored = r
	}
	return fresh, restored
}

// A restored cluster has the backup's locks with their remaining TTLs, and issues higher tokens than
// the old cluster ever did. It can be restarted, with either log store.
func TestRestoreKeepsLocksAndRaisesTokens(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, store := range []cluster.LogStore{cluster.WAL, cluster.BoltDB} {
		runSimulated(t, string(store), func(t *testing.T) {
			h := startHarness(t, 3, nil)
			c := h.client()
			held := acquire(t, c, "held", "alice", time.Hour)
			acquire(t, c, "freed", "bob", time.Hour)
			if err := c.Release(t.Context(), "freed"); err != nil {
				t.Fatal(err)
			}
			file := takeBackup(t, c)
			after := acquire(t, c, "after", "carol", time.Hour)
			was, s := loadBackup(t, file)
			old := s.Header.ClusterID

			fresh, restored := h.restoreAll(file, func(rc *cluster.RestoreConfig) { rc.LogStore = store })
			if restored.Founding.ClusterID == fmt.Sprintf("%x", old) || restored.Holds != 1 {
				t.Fatalf("wrong result of Restore: %+v", restored)
			}
			for id := range fresh.cfgs {
				fresh.start(id)
			}
			leader := fresh.leader()
			if got, err := leader.Get(t.Context(), "held"); err != nil || got.Token != held.Token || got.Owner != "alice" {
				t.Errorf("the lock was lost: %+v, %v", got, err)
			}
			deadline, _ := was.DeadlineOf("held", held.Token)
			left := time.Duration(deadline.At - was.Clock())
			if clock := leader.Clock(); clock < was.Clock() || time.Duration(clock-was.Clock()) > time.Minute || left < 59*time.Minute {
				t.Errorf("cluster time went from %v to %v, with %v of the TTL left", was.Clock(), clock, left)
			}
			for _, name := range []string{"freed", "after"} {
				if got, err := leader.Get(t.Context(), name); !errors.Is(err, sema.ErrNotFound) {
					t.Errorf("%s: %+v, %v", name, got, err)
				}
			}
			next := acquire(t, leader, "after", "dave", time.Hour)
			if next.Status != sema.Acquired || next.Token <= after.Token || next.Token <= restored.LastToken {
				t.Errorf("got first token %d, want more than %d and %d", next.Token, restored.LastToken, after.Token)
			}
			lc := localClient(t, leader)
			if _, err := lc.TouchToken(t.Context(), "held", held.Token); err != nil {
				t.Errorf("renewal with the old token: %v", err)
			}
			fresh.restart()
			if got, err := fresh.leader().Get(t.Context(), "after"); err != nil || got.Token != next.Token {
				t.Errorf("after a restart: %+v, %v", got, err)
			}
		})
	}
}

// A restore can drop the locks and queues under some prefixes. All nodes get identical state,
// regardless of the order of the prefixes.
func TestRestoreDropsPrefixes(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		c := h.client()
		last := uint64(0)
		for _, name := range []string{"jobs", "jobs/1", "jobs/2", "job", "tmp/a", "tmp/b", "tn"} {
			last = acquire(t, c, name, "alice", time.Hour).Token
		}
		waits, cancelWaits := context.WithCancel(t.Context())
		var waiters sync.WaitGroup
		for _, name := range []string{"jobs/1", "job"} {
			queued := make(chan struct{})
			waiters.Go(func() {
				_, _ = c.AcquireWait(waits, name, "bob", time.Hour, func(sema.Place) { close(queued) }) // queued during the backup
			})
			<-queued
		}
		file := takeBackup(t, c)
		cancelWaits()
		waiters.Wait()

		orders := [][]string{{"jobs/", "tmp/", "nothing"}, {"tmp/", "nothing", "jobs/"}, {"nothing", "tmp/b", "tmp/", "jobs/", "jobs/1"}}
		fresh, restored := h.restoreAll(file, func(rc *cluster.RestoreConfig) {
			rc.DropPrefixes = orders[0]
			orders = orders[1:]
		})
		if restored.Holds != 3 || restored.Dropped != 4 {
			t.Fatalf("wrong result of Restore: %+v", restored)
		}
		states := map[string]string{}
		for id, cfg := range fresh.cfgs {
			paths, err := filepath.Glob(filepath.Join(cfg.DataDir, "snapshots", "*", "state.bin"))
			if err != nil || len(paths) != 1 {
				t.Fatalf("%v, %v", paths, err)
			}
			state, err := os.ReadFile(paths[0])
			if err != nil {
				t.Fatal(err)
			}
			states[string(state)] = id
		}
		if len(states) != 1 {
			t.Fatalf("got %d different states, want 1", len(states))
		}
		for id := range fresh.cfgs {
			fresh.start(id)
		}
		leader := fresh.leader()
		for name, held := range map[string]bool{"jobs": true, "job": true, "tn": true, "jobs/1": false, "jobs/2": false, "tmp/a": false, "tmp/b": false} {
			_, err := leader.Get(t.Context(), name)
			wrongError := err != nil && !errors.Is(err, sema.ErrNotFound)
			if held != (err == nil) || wrongError {
				t.Errorf("%s: want held=%v, got error %v", name, held, err)
			}
		}
		if next := acquire(t, leader, "jobs/1", "carol", time.Hour); next.Status != sema.Acquired || next.Token <= last {
			t.Errorf("acquire of a dropped lock: got %+v, want a token above %d", next, last)
		}
	})
}

// restart closes all nodes and starts them again.
func (h *harness) restart() {
	h.t.Helper()
	h.closeAll()
	for id := range h.cfgs {
		h.start(id)
	}
}

// A restored cluster rejects nodes of the old cluster, even at the same addresses. Restores of one
// backup with different options also produce different clusters.
func TestRestoreCreatesNewCluster(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startDiskHarness(t, 3, nil)
		acquire(t, h.leader(), "job", "alice", time.Hour)
		file := takeBackup(t, localClient(t, h.leader()))
		ids := map[string]string{}
		for _, name := range []string{"defaults", "drop all", "drop a", "drop b", "another generation", "another name"} {
			rc := cluster.RestoreConfig{ID: "n1", LogStore: cheapStore, DataDir: t.TempDir(), Peers: h.cfgs["n1"].Peers, DropHolds: name == "drop all"}
			if strings.HasPrefix(name, "drop ") && !rc.DropHolds {
				rc.DropPrefixes = []string{name}
			}
			if name == "another generation" {
				rc.Generation = 200
			}
			if name == "another name" {
				rc.ClusterName = &name
			}
			r, err := cluster.Restore(t.Context(), rc, bytes.NewReader(file))
			if err != nil {
				t.Fatal(err)
			}
			if before, twice := ids[r.Founding.ClusterID]; twice {
				t.Errorf("the restores with %s and with %s have the same cluster ID", name, before)
			}
			ids[r.Founding.ClusterID] = name
		}
		// Restore all three nodes, then restart n1 with its old disk.
		h.closeAll()
		old := h.cfgs["n1"]
		peers := h.cfgs["n2"].Peers
		for _, id := range []string{"n1", "n2", "n3"} {
			cfg := h.cfgs[id]
			cfg.DataDir = filepath.Join(t.TempDir(), id)
			if _, err := cluster.Restore(t.Context(), cluster.RestoreConfig{ID: id, LogStore: cheapStore, DataDir: cfg.DataDir, Peers: peers}, bytes.NewReader(file)); err != nil {
				t.Fatal(err)
			}
			h.cfgs[id] = cfg
			h.start(id)
		}
		h.leader() // the restored cluster has bootstrapped
		h.close("n1")
		leader := h.leader()
		h.cfgs["n1"] = old
		oldNode := h.start("n1")
		acquire(t, leader, "new", "bob", time.Hour)
		h.awaitLog("another cluster")
		if l := oldNode.Leader(); l.ID != "" {
			t.Errorf("the old node follows %+v", l)
		}
	})
}

// A node of the old cluster returns and contacts n1. The restored n1 must not shut down, even if it is
// the only member of its cluster, and must not replicate to the old node.
func TestRestoredNodeRejectsOldPeer(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startDiskHarness(t, 3, nil)
		acquire(t, h.leader(), "job", "alice", time.Hour)
		file := takeBackup(t, localClient(t, h.leader()))
		h.closeAll()
		cfg := h.cfgs["n1"]
		cfg.DataDir = filepath.Join(t.TempDir(), "n1")
		cfg.Peers = cfg.Peers[:1]
		if _, err := cluster.Restore(t.Context(), cluster.RestoreConfig{ID: "n1", LogStore: cheapStore, DataDir: cfg.DataDir, Peers: cfg.Peers}, bytes.NewReader(file)); err != nil {
			t.Fatal(err)
		}
		h.cfgs["n1"] = cfg
		restored := h.start("n1")
		if err := restored.WaitLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
		h.start("n2") // with its old disk, which lists n1 as a member
		h.awaitLog("stop it and remove its data directory")
		acquire(t, restored, "new", "bob", time.Hour)
		if err := restored.Err(); err != nil {
			t.Errorf("the restored node shut down: %v", err)
		}
		if l := h.nodes["n2"].Leader(); l.ID != "" {
			t.Errorf("the old node follows %+v", l)
		}
	})
}

// A failed restore reports the cause and leaves no files behind.
func TestRestoreRejectsInvalidInput(t *testing.T) {
	t.Parallel()
	h := startRealHarness(t, 1, nil)
	acquire(t, h.leader(), "job", "alice", time.Hour)
	file := takeBackup(t, localClient(t, h.leader()))
	peers := h.cfgs["n1"].Peers
	flipped := bytes.Clone(file)
	flipped[len(flipped)/2] ^= 1
	full := t.TempDir()
	if err := os.WriteFile(filepath.Join(full, "mine"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name string
		file []byte
		tune func(*cluster.RestoreConfig)
		want string
	}{
		{"empty backup", nil, nil, "empty or not a Sema backup"},
		{"truncated backup", file[:len(file)-1], nil, "unexpected end of file"},
		{"flipped bit", flipped, nil, ""},
		{"not among the peers", file, func(c *cluster.RestoreConfig) { c.ID = "n9" }, `"n9"`},
		{"no peers", file, func(c *cluster.RestoreConfig) { c.Peers = nil }, "peers"},
		{"generation too high", file, func(c *cluster.RestoreConfig) { c.Generation = fsm.MaxGeneration + 1 }, "generation"},
		{"empty prefix", file, func(c *cluster.RestoreConfig) { c.DropPrefixes = []string{""} }, "use drop-holds to drop all"},
		{"DropHolds with a prefix", file, func(c *cluster.RestoreConfig) {
			c.DropHolds = true
			c.DropPrefixes = []string{"a"}
		}, "no prefix together with drop-holds"},
		{"directory in use", file, func(c *cluster.RestoreConfig) { c.DataDir = h.cfgs["n1"].DataDir }, "not empty"},
		{"directory with foreign files", file, func(c *cluster.RestoreConfig) { c.DataDir = full }, "contains mine"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cfg := cluster.RestoreConfig{ID: "n1", DataDir: filepath.Join(t.TempDir(), "n1"), Peers: peers}
			if tc.tune != nil {
				tc.tune(&cfg)
			}
			if r, err := cluster.Restore(t.Context(), cfg, bytes.NewReader(tc.file)); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("want %q, got %+v, %v", tc.want, r, err)
			}
			if cfg.DataDir == full || cfg.DataDir == h.cfgs["n1"].DataDir {
				return
			}
			if _, err := os.Stat(cfg.DataDir); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s was created: %v", cfg.DataDir, err)
			}
		})
	}
}

// alteredBackup returns a copy of a backup with valid checksums. change modifies its state, and falsify
// modifies the summary in its header.
func alteredBackup(t *testing.T, file []byte, change func(*fsm.Machine), falsify func(*fsm.Facts)) []byte {
	t.Helper()
	m, s := loadBackup(t, file)
	change(m)
	state, err := m.Backup()
	if err != nil {
		t.Fatal(err)
	}
	defer state.Release()
	s.Header.Facts = state.Facts()
	falsify(&s.Header.Facts)
	var to bytes.Buffer
	if err := backup.Write(&to, s.Header, state.WriteSnapshot); err != nil {
		t.Fatal(err)
	}
	return to.Bytes()
}

// A backup with valid checksums is still rejected if its header does not match its state, or if the
// state is impossible.
func TestRestoreChecksBackupHeader(t *testing.T) {
	t.Parallel()
	h := startRealHarness(t, 1, nil)
	acquire(t, h.leader(), "job", "alice", time.Hour)
	file := takeBackup(t, localClient(t, h.leader()))
	unchanged := func(*fsm.Machine) {}
	accurate := func(*fsm.Facts) {}
	farFuture := func(m *fsm.Machine) {
		data, err := fsm.AppendBatch(nil, fsm.Batch{Stamp: fsm.Stamp{Term: 1, Clock: 1 << 62}})
		if err != nil {
			t.Fatal(err)
		}
		if _, ok := m.Apply(&raft.Log{Index: 1, Term: 1, Data: data}).([]fsm.Result); !ok {
			t.Fatal(m.Err())
		}
	}
	for _, tc := range []struct {
		name    string
		change  func(*fsm.Machine)
		falsify func(*fsm.Facts)
		want    string // empty if the backup is valid
	}{
		{"nothing", unchanged, accurate, ""},
		{"the clock", unchanged, func(f *fsm.Facts) { f.Clock++ }, "the header describes"},
		{"the last token", unchanged, func(f *fsm.Facts) { f.LastToken++ }, "the header describes"},
		{"zero last token", unchanged, func(f *fsm.Facts) { f.LastToken = 0 }, "the header describes"},
		{"holds", unchanged, func(f *fsm.Facts) { f.Holds++ }, "the header describes"},
		{"waiting", unchanged, func(f *fsm.Facts) { f.Waiting++ }, "the header describes"},
		{"clients", unchanged, func(f *fsm.Facts) { f.Clients-- }, "the header describes"},
		{"clock near overflow", farFuture, accurate, "cluster time is"},
	} {
		cfg := cluster.RestoreConfig{ID: "n1", LogStore: cheapStore, DataDir: filepath.Join(t.TempDir(), "n1"), Peers: h.cfgs["n1"].Peers}
		_, err := cluster.Restore(t.Context(), cfg, bytes.NewReader(alteredBackup(t, file, tc.change, tc.falsify)))
		unexpectedError := tc.want == "" && err != nil
		wrongError := tc.want != "" && (!errors.Is(err, backup.ErrDamaged) || !strings.Contains(err.Error(), tc.want))
		if unexpectedError || wrongError {
			t.Errorf("altered %s: want %q, got %v", tc.name, tc.want, err)
		}
	}
}

// If the backup's tokens are ahead of the clock, generation 0 selects the next one. A generation that is not
// higher than the backup's is rejected.
func TestRestoreRequiresHigherGeneration(t *testing.T) {
	t.Parallel()
	h := startRealHarness(t, 1, nil)
	acquire(t, h.leader(), "job", "alice", time.Hour)
	file := alteredBackup(t, takeBackup(t, localClient(t, h.leader())), func(m *fsm.Machine) {
		if err := m.Succeed(fsm.Succession{Generation: 300}); err != nil {
			t.Fatal(err)
		}
	}, func(*fsm.Facts) {})
	for _, tc := range []struct{ requested, want uint64 }{{0, 301}, {1, 0}, {300, 0}, {301, 301}, {309, 309}} {
		cfg := cluster.RestoreConfig{ID: "n1", LogStore: cheapStore, DataDir: filepath.Join(t.TempDir(), "n1"), Peers: h.cfgs["n1"].Peers, Generation: tc.requested}
		r, err := cluster.Restore(t.Context(), cfg, bytes.NewReader(file))
		switch {
		case tc.want == 0 && (err == nil || !strings.Contains(err.Error(), "want 301 to")):
			t.Errorf("generation %d after 300: got %+v, %v, want an error", tc.requested, r, err)
		case tc.want != 0 && (err != nil || r.Generation != tc.want || r.LastToken != tc.want<<fsm.TokenShift):
			t.Errorf("generation %d after 300: got %+v, %v, want %d", tc.requested, r, err, tc.want)
		}
	}
}

// After an interrupted restore, a node refuses to start, and the next restore starts over.
func TestInterruptedRestoreStartsOver(t *testing.T) {
	testutil.SkipRace(t)
	t.Parallel()
	h := startRealHarness(t, 1, nil)
	held := acquire(t, h.leader(), "job", "alice", time.Hour)
	file := takeBackup(t, localClient(t, h.leader()))
	h.close("n1")
	cfg := h.cfgs["n1"]
	cfg.DataDir = t.TempDir()
	rc := cluster.RestoreConfig{ID: "n1", DataDir: cfg.DataDir, Peers: cfg.Peers}
	for _, left := range [][]string{{}, {"raft.db"}, {"raft.db", "wal/x", "snapshots/1-1-1.tmp/state.bin"}, {"raft.db", "node.json.123"}} {
		for _, name := range append(left, "restoring") {
			path := filepath.Join(cfg.DataDir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("half"), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if n, err := cluster.Open(t.Context(), cfg); err == nil {
			n.Close()
			t.Fatalf("Open succeeded with the leftovers %v", left)
		}
		if _, err := cluster.Restore(t.Context(), rc, bytes.NewReader(file)); err != nil {
			t.Fatal(err)
		}
		if _, err := cluster.Restore(t.Context(), rc, bytes.NewReader(file)); err == nil || !strings.Contains(err.Error(), "not empty") {
			t.Fatalf("second Restore: got %v, want an error that the directory is not empty", err)
		}
		node, err := cluster.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := node.WaitLeader(t.Context()); err != nil {
			t.Error(err)
		}
		if got, err := node.Get(t.Context(), "job"); err != nil || got.Token != held.Token {
			t.Errorf("%+v, %v", got, err)
		}
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"node.json", "raft.db", "wal", "snapshots", "history"} {
			if err := os.RemoveAll(filepath.Join(cfg.DataDir, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
}
