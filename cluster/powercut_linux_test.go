package cluster_test

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/crashdisk"
)

var cuts = flag.Int("cuts", 3, "number of power cuts per cluster")

// All nodes lose power at once, at random moments under load, and restart from what reached their
// disks. No acknowledged write may be lost, and tokens must increase. A single node has no replica that
// could hide a loss; with three, a majority could lose the same write.
func TestPowerCuts(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, store := range []cluster.LogStore{cluster.WAL, cluster.BoltDB} {
		for _, nodes := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s, %d nodes", store, nodes), func(t *testing.T) {
				t.Parallel()
				c := newPowerCutCluster(t, nodes, store)
				for range *cuts {
					c.powerOn()
					c.verify(t)
					c.startLoad()
					c.cutPower()
				}
				c.powerOn()
				c.verify(t)
				c.report(t)
			})
		}
	}
}

// A powerCutCluster runs each node in a child process, on its own block device that can lose unflushed
// writes.
type powerCutCluster struct {
	*harness
	ledger    *ledger
	r         *rand.Rand
	disks     map[string]*crashdisk.Disk
	mounts    map[string]string
	processes map[string]*exec.Cmd
	client    *client.Client
	stopLoad  func() // set by startLoad

	cuts, pending, lost int
}

const diskSize = 96 << 20 // large, because bbolt grows its file by doubling

func newPowerCutCluster(t *testing.T, nodes int, store cluster.LogStore) *powerCutCluster {
	t.Helper()
	t.Logf("-cutseed %d", *cutSeed)
	c := &powerCutCluster{ledger: newLedger(), r: rand.New(rand.NewPCG(*cutSeed, uint64(nodes))),
		disks: map[string]*crashdisk.Disk{}, mounts: map[string]string{}, processes: map[string]*exec.Cmd{}}
	c.harness = newRealHarness(t, nodes, func(cfg *cluster.Config) {
		cfg.LogStore = store
		cfg.LogSegmentSize = 128 << 10
		cfg.SnapshotInterval = 50 * time.Millisecond
		cfg.SnapshotThreshold = 200
		cfg.TrailingLogs = 100
		cfg.ElectionTimeout = 300 * time.Millisecond
		if nodes == 1 {
			cfg.ElectionTimeout = 50 * time.Millisecond
		}
	})
	for id, cfg := range c.cfgs {
		disk, err := crashdisk.New(t.TempDir(), diskSize)
		if err != nil {
			testutil.Missing(t, "CRASHDISK", "cannot simulate power failures, which requires root: %v", err)
		}
		t.Cleanup(func() {
			if err := disk.Close(); err != nil {
				t.Error(err)
			}
		})
		if err := disk.Format(diskSize, []int{1024, 4096}[c.r.IntN(2)]); err != nil {
			t.Fatal(err)
		}
		c.disks[id] = disk
		c.mounts[id] = t.TempDir()
		cfg.DataDir = filepath.Join(c.mounts[id], "node")
		cfg.GRPCAddr = loopback.FreeAddr()
		c.cfgs[id] = cfg
	}
	t.Cleanup(c.powerOff)
	return c
}

// powerOn mounts the disks and starts the nodes.
func (c *powerCutCluster) powerOn() {
	c.t.Helper()
	if err := c.tryPowerOn(); err != nil {
		c.t.Fatal(err)
	}
}

func (c *powerCutCluster) tryPowerOn() error {
	var endpoints []string
	for id, disk := range c.disks {
		options := []string{"data=ordered", "data=writeback"}[c.r.IntN(2)]
		if err := disk.Mount(c.mounts[id], options); err != nil {
			return err
		}
		c.processes[id] = nil // marks the disk as mounted
		process, err := c.tryStartProcess(id)
		if err != nil {
			return err
		}
		c.processes[id] = process
		endpoints = append(endpoints, c.cfgs[id].GRPCAddr)
	}
	var err error
	c.client, err = client.New(client.Config{Endpoints: endpoints})
	return err
}

// powerOff kills the running nodes and unmounts the mounted disks.
func (c *powerCutCluster) powerOff() {
	if c.client != nil {
		c.client.Close()
		c.client = nil
	}
	for id, process := range c.processes {
		if process != nil {
			c.sigkill(process)
		}
		if err := crashdisk.Unmount(c.mounts[id]); err != nil {
			c.t.Error(err)
		}
		delete(c.processes, id)
	}
}

// startLoad starts the workers and returns at a random moment, at which the caller cuts the power.
func (c *powerCutCluster) startLoad() {
	ctx, cancel := context.WithCancel(context.Background())
	wait := c.ledger.work(ctx, c.client, 16)
	c.stopLoad = func() {
		cancel()
		wait()
	}
	if c.cuts == 0 { // On a busy machine, the random moment could come before any request completes.
		testutil.Eventually(c.t, "locks are acquired and released", func() error {
			if acquired, released := c.ledger.acknowledged(); acquired == 0 || released == 0 {
				return fmt.Errorf("%d acquires, %d releases", acquired, released)
			}
			return nil
		})
	}
	<-time.After(100*time.Millisecond + rand.N(500*time.Millisecond))
	if c.r.IntN(4) == 0 {
		return
	}
	for deadline := time.Now().Add(50 * time.Millisecond); time.Now().Before(deadline); { // Usually wait until a disk has unflushed data.
		for _, disk := range c.disks {
			if disk.Pending() > 0 {
				return
			}
		}
	}
}

// cutPower cuts the power of all nodes. Each disk keeps its flushed data and a random part of the rest.
func (c *powerCutCluster) cutPower() {
	c.t.Helper()
	ids := slices.Sorted(maps.Keys(c.disks))
	var disks []*crashdisk.Disk
	for _, id := range ids {
		disks = append(disks, c.disks[id])
	}
	moments := crashdisk.Capture(c.ledger.powerFails, disks...)
	c.stopLoad()
	c.powerOff()
	c.cuts++
	for i, disk := range disks {
		image, pending, lost := moments[i].Image(c.r)
		c.pending += pending
		c.lost += lost
		disk.Load(image)
	}
}

// verify checks that the cluster has everything that it acknowledged.
func (c *powerCutCluster) verify(t testing.TB) {
	t.Helper()
	for _, violation := range c.ledger.verify(t, c.client) {
		t.Error(violation)
	}
	if t.Failed() {
		t.FailNow()
	}
}

func (c *powerCutCluster) report(t testing.TB) {
	t.Helper()
	l := c.ledger
	t.Logf("%d cuts; acknowledged: %d acquires, %d releases, lost: 0; unflushed sectors: %d, lost: %d; torn appends removed: %d",
		c.cuts, l.acquired, l.released, c.pending, c.lost, strings.Count(c.logs.String(), "interrupted, unacknowledged append"))
	if l.acquired == 0 || l.released == 0 {
		t.Error("nothing was acknowledged")
	}
	if c.cuts >= 20 && c.lost == 0 {
		t.Error("no cut lost an unflushed sector, so the test checked nothing")
	}
}
