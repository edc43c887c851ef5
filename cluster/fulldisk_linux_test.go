package cluster_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

var fills = flag.Int("fills", 4, "number of times to fill each disk")

// The disk fills up under load repeatedly, with a different amount of free space each time. The node
// must either reject acquires and still release locks, or exit and log the cause. It may fail to start
// on a full disk if it logs the cause. Once there is space, it must start with everything that it
// acknowledged.
func TestFullDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, store := range []cluster.LogStore{cluster.WAL, cluster.BoltDB} {
		t.Run(string(store), func(t *testing.T) {
			f := newFullDiskNode(t, store)
			failedStarts := 0
			stopped := 0
			for range *fills {
				f.process = f.startProcess("n1")
				f.verify(t)
				f.leaveFree(t, f.r.Int64N(300<<10))
				if f.fill(t) {
					stopped++
				}
				if process, err := f.tryStartProcess("n1"); err == nil {
					f.sigkill(process)
				} else if failedStarts++; !strings.Contains(f.newLogs(), "no space left on device") {
					t.Fatalf("the node failed to start without logging the cause: %v\n%s", err, f.logs)
				}
				f.leaveFree(t, -1)
			}
			f.process = f.startProcess("n1")
			f.verify(t)
			t.Logf("%d fills, %d exits, %d failed starts; acknowledged: %d acquires, %d releases, lost: 0", *fills, stopped, failedStarts, f.ledger.acquired, f.ledger.released)
		})
	}
}

// A client acquires locks and never releases them, until all disks are full. The nodes must keep
// running, reject acquires, and still renew and release locks, which frees space.
func TestClusterKeepsServingWhenDisksFill(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, workers = 64 << 20, 64
	h := newRealHarness(t, 3, func(c *cluster.Config) {
		c.DataDir = filepath.Join(smallDisk(t, size), "node")
		c.GRPCAddr = loopback.FreeAddr()
		c.ElectionTimeout = 2 * time.Second
		c.LogSegmentSize = 0
	})
	var endpoints []string
	var starting sync.WaitGroup
	for id, cfg := range h.cfgs {
		endpoints = append(endpoints, cfg.GRPCAddr)
		starting.Go(func() {
			if _, err := h.tryStartProcess(id); err != nil {
				t.Errorf("%v\n%s", err, h.logs)
			}
		})
	}
	starting.Wait()
	c, err := client.New(client.Config{Endpoints: endpoints})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	acquire(t, c, "other", "other team", time.Hour)

	ctx, cancel := context.WithTimeout(t.Context(), 5*testutil.Timeout)
	defer cancel()
	var wg sync.WaitGroup
	var last atomic.Int64           // the number in the latest name
	held := make([]string, workers) // one lock of each worker
	for w := range held {
		wg.Go(func() {
			for {
				name := fmt.Sprintf("job/%06d/%s", last.Add(1), strings.Repeat("x", 490))
				switch _, err := c.Acquire(ctx, name, strings.Repeat("o", 250), time.Hour); {
				case errors.Is(err, sema.ErrFull):
					return
				case err == nil:
					held[w] = name
				default:
					t.Errorf("acquire: %v", err)
					return
				}
			}
		})
	}
	wg.Wait()
	for _, name := range held {
		wg.Go(func() {
			for range 50 {
				if _, err := c.Touch(ctx, name); err != nil {
					t.Errorf("renew: %v", err)
					return
				}
			}
		})
	}
	wg.Wait()
	if info, err := c.Touch(ctx, "other"); err != nil {
		t.Fatalf("renewal of an unrelated lock: %+v, %v", info, err)
	}
	holds, err := c.CountHolds(ctx, "job/")
	if err == nil {
		_, err = c.ForceReleaseAll(ctx, holds, func(client.Ended) bool { return true })
	}
	if err != nil || holds.Count == 0 {
		t.Fatalf("release %d locks: %v", holds.Count, err)
	}
	testutil.Eventually(t, "an acquire succeeds again", func() error {
		_, err := c.Acquire(ctx, "new", "owner", time.Hour)
		return err
	})
	if logs := h.logs.String(); strings.Contains(logs, "fatal error, shutting down") || !strings.Contains(logs, "disk is nearly full") || t.Failed() {
		t.Errorf("want a warning and no shutdown; node logs:\n%s", logs)
	}
}

// A fullDiskNode is a node in a child process, on a small file system that the test can fill.
type fullDiskNode struct {
	*harness
	ledger   *ledger
	r        *rand.Rand
	dir      string // the mount point
	process  *exec.Cmd
	logsRead int // bytes of the log that newLogs has already returned
}

const tmpfsSize = 24 << 20

func newFullDiskNode(t *testing.T, store cluster.LogStore) *fullDiskNode {
	t.Helper()
	t.Logf("-cutseed %d", *cutSeed)
	f := &fullDiskNode{ledger: newLedger(), dir: smallDisk(t, tmpfsSize), r: rand.New(rand.NewPCG(*cutSeed, 0))}
	f.harness = newRealHarness(t, 1, func(c *cluster.Config) {
		c.DataDir = filepath.Join(f.dir, "node")
		c.GRPCAddr = loopback.FreeAddr()
		c.LogStore = store
		c.LogSegmentSize = 128 << 10
		c.SnapshotInterval = 100 * time.Millisecond
		c.SnapshotThreshold = 2000
		c.TrailingLogs = 1000
	})
	return f
}

// smallDisk mounts a tmpfs of the given size and returns its directory.
func smallDisk(t *testing.T, size int) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if err := unix.Mount("none", dir, "tmpfs", 0, fmt.Sprintf("size=%d", size)); err != nil {
		testutil.Missing(t, "CRASHDISK", "cannot mount a tmpfs, which requires root: %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// leaveFree fills the disk until the given number of bytes are free. A negative number removes the
// filler.
func (f *fullDiskNode) leaveFree(t *testing.T, free int64) {
	t.Helper()
	ballast := filepath.Join(f.dir, "ballast")
	if err := os.RemoveAll(ballast); err != nil {
		t.Fatal(err)
	}
	if free < 0 {
		return
	}
	out, err := os.Create(ballast)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	for {
		var have unix.Statfs_t
		if err := unix.Statfs(f.dir, &have); err != nil {
			t.Fatal(err)
		}
		size := int64(have.Bavail)*have.Bsize - free
		if size <= 0 {
			return
		}
		err := unix.Fallocate(int(out.Fd()), 0, 0, size)
		if err == nil {
			return
		}
		if !errors.Is(err, unix.ENOSPC) { // The node may have used some space meanwhile, for example for a snapshot.
			t.Fatal(err)
		}
	}
}

// fill acquires and releases locks until the node exits or rejects an acquire. In the second case, it
// checks that a release still works and then kills the node.
func (f *fullDiskNode) fill(t *testing.T) (stopped bool) {
	t.Helper()
	c := f.client(t)
	defer c.Close()
	ctx, cancel := context.WithCancel(context.Background())
	wait := f.ledger.work(ctx, c, 64)
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = f.process.Wait() // the node's log has the cause
	}()
	hasExited := func() bool {
		select {
		case <-exited:
			return true
		default:
			return false
		}
	}
	testutil.Eventually(t, "the disk is full", func() error {
		if !hasExited() && !f.ledger.full() {
			return errors.New("acquires still succeed")
		}
		return nil
	})
	cancel()
	if !hasExited() {
		wait()
		if err := f.ledger.releaseOne(c); err != nil && !hasExited() {
			t.Errorf("release on a full disk: %v", err)
		}
		_ = f.process.Process.Kill()
	} else {
		stopped = true
	}
	<-exited
	f.ledger.powerFails()
	wait()
	logs := f.newLogs()
	if stopped && (!strings.Contains(logs, "disk failed: ") || !strings.Contains(logs, "no space left on device")) {
		t.Fatalf("the node exited without logging the full disk: %s", logs)
	}
	return stopped
}

// newLogs returns the log output since the last call.
func (f *fullDiskNode) newLogs() string {
	all := f.logs.String()
	defer func() { f.logsRead = len(all) }()
	return all[f.logsRead:]
}

func (f *fullDiskNode) client(t *testing.T) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: []string{f.cfgs["n1"].GRPCAddr}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (f *fullDiskNode) verify(t *testing.T) {
	t.Helper()
	c := f.client(t)
	defer c.Close()
	for _, violation := range f.ledger.verify(t, c) {
		t.Error(violation)
	}
	if t.Failed() {
		t.FailNow()
	}
}
