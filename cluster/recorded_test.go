package cluster_test

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// recorded is a data directory with a snapshot followed by log entries. Later versions must be able to
// open it, so keep this file and add another if the format changes. Rewrite it with -update only if its
// format has not been released.
const recorded = "testdata/data-level2.tar.gz"

// recordedConfig returns the configuration of the recorded node.
func recordedConfig(dir string) cluster.Config {
	return cluster.Config{ID: "n1", DataDir: dir, RaftAddr: "127.0.0.1:0", Peers: []cluster.Peer{{ID: "n1", Addr: "127.0.0.1:7373"}},
		ElectionTimeout: 50 * time.Millisecond, LogSegmentSize: 64 << 10, SnapshotThreshold: 5, SnapshotInterval: 20 * time.Millisecond, TrailingLogs: 2}
}

func TestRecordedDirectoryOpens(t *testing.T) {
	testutil.Slow(t)
	if *update {
		record(t)
	}
	dir := t.TempDir()
	testutil.Unpack(t, recorded, dir)
	n, err := cluster.Open(context.Background(), recordedConfig(dir))
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	ctx := testContext(t)
	if err := n.WaitLeader(ctx); err != nil {
		t.Fatal(err)
	}
	c := n.Client()
	defer c.Close()
	for name, owner := range map[string]string{"early": "alice", "late": "bob", "counted": "ci"} {
		if info, err := c.Get(ctx, name); err != nil || info.Owner != owner {
			t.Errorf("%s: got %+v, %v, want owner %s", name, info, err, owner)
		}
	}
	if _, err := c.Get(ctx, "freed"); !errors.Is(err, sema.ErrNotFound) {
		t.Errorf("released lock: got %v, want ErrNotFound", err)
	}
	last, err := c.Get(ctx, "late")
	if err != nil {
		t.Fatal(err)
	}
	if next := acquire(t, c, "next", "carol", time.Minute); next.Token <= last.Token {
		t.Errorf("got token %d, want more than %d", next.Token, last.Token)
	}
	if _, err := n.Backend().Acquire(ctx, wire.AcquireRequest{Name: "more", Owner: "ci", Timeout: time.Minute, Account: &wire.Account{Identity: "ci", Holds: 1}}); !errors.Is(err, sema.ErrLimit) {
		t.Errorf("acquire over the recorded quota: got %v, want ErrLimit", err)
	}
}

// record rewrites the recorded directory.
func record(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	n, err := cluster.Open(context.Background(), recordedConfig(dir))
	if err != nil {
		t.Fatal(err)
	}
	ctx := testContext(t)
	if err := n.WaitLeader(ctx); err != nil {
		t.Fatal(err)
	}
	acquire(t, n, "early", "alice", 7*24*time.Hour)
	acquire(t, n, "freed", "alice", time.Hour)
	if err := n.Release(ctx, "freed"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "a snapshot was taken", func() error {
		acquire(t, n, "freed", "alice", time.Hour)
		if err := n.Release(ctx, "freed"); err != nil {
			return err
		}
		if n.LastSnapshot() == "0" || n.LastSnapshot() == "" {
			return errors.New("no snapshot")
		}
		return nil
	})
	if _, err := n.Backend().Acquire(ctx, wire.AcquireRequest{Name: "counted", Owner: "ci", Timeout: 7 * 24 * time.Hour, Account: &wire.Account{Identity: "ci", Holds: 1}}); err != nil {
		t.Fatal(err)
	}
	acquire(t, n, "late", "bob", 7*24*time.Hour)
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	pack(t, dir, recorded)
}

func pack(t *testing.T, dir, file string) {
	t.Helper()
	out, err := os.Create(file)
	if err != nil {
		t.Fatal(err)
	}
	zip := gzip.NewWriter(out)
	to := tar.NewWriter(zip)
	err = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		err = to.WriteHeader(&tar.Header{Name: filepath.ToSlash(name), Mode: 0o600, Size: int64(len(data))})
		if err == nil {
			_, err = to.Write(data)
		}
		return err
	})
	if err := errors.Join(err, to.Close(), zip.Close(), out.Close()); err != nil {
		t.Fatal(err)
	}
}
