package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/cluster/internal/disklog"
)

const (
	// checkPeriod is the interval at which free space is measured. When space is low the interval is
	// lowSpacePeriod, because a busy node can write megabytes between checks.
	checkPeriod    = 200 * time.Millisecond
	lowSpacePeriod = 50 * time.Millisecond
	// trailingLogsWhenFull is the number of entries that a snapshot leaves in the log for followers
	// while space is low. It is roughly the number in flight to them. An entry can take 0.5 MB.
	trailingLogsWhenFull = consensus.MaxAppendEntries
	// snapshotRetryPause is the delay after a snapshot that should have freed space has failed.
	snapshotRetryPause = 10 * time.Second
	// minBoltEntries is the number of entries that a snapshot must remove from a BoltDB log to be worth
	// taking. The file does not shrink, but later entries reuse the space.
	minBoltEntries = 4096
)

// A Monitor tracks the free space on a node's disk.
type diskSpace struct {
	measure  func() (free, size uint64) // returns zeros if unknown
	segments *disklog.Log               // nil unless the log is a WAL
	unused   func() uint64              // returns the reusable bytes in the log's file; nil if there are none

	latest  atomic.Pointer[diskUsage] // nil if unknown
	freeing atomic.Bool               // set while a snapshot is taken to free space; guards retryAt
	retryAt time.Time

	mu            sync.Mutex // guards the fields below
	snapshotBytes uint64     // size of the newest snapshot
	stateBytes    uint64     // memory used by that snapshot's state
}

// usage is a measurement in bytes. The disk is full if fewer are free than needed.
type diskUsage struct{ free, needed uint64 }

func (f diskUsage) full() bool { return f.free < f.needed }

// Usage returns the free bytes on the disk, and the number below which it is considered full. Both are
// zero if unknown. It does not block.
func (n *Node) diskRoom() (free, needed uint64) {
	if f := n.space.latest.Load(); f != nil {
		return f.free, f.needed
	}
	return 0, 0
}

// New returns a monitor for the disk of a data directory, or for the simulated disk of h.
func (n *Node) initDiskSpace() {
	host := n.cfg.Host
	switch {
	case host.DiskRoom != nil:
		n.space.measure = host.DiskRoom
	case host.OpenDisk != nil || host.WrapDisk != nil: // a simulated disk, for which this machine's free space is irrelevant
		n.space.measure = func() (free, size uint64) { return 0, 0 }
	default:
		n.space.measure = func() (free, size uint64) { return disklog.Room(n.cfg.DataDir) }
	}
}

// RecordSnapshot records the size of the newest snapshot, and the memory that its state uses.
func (n *Node) noteSnapshot(size int64) {
	r := &n.space
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshotBytes, r.stateBytes = uint64(max(0, size)), n.machine.Bytes()
}

// snapshotSize estimates the size in bytes of a snapshot of the current state.
func (n *Node) snapshotSize() uint64 {
	r := &n.space
	r.mu.Lock()
	defer r.mu.Unlock()
	now := n.machine.Bytes()
	if r.stateBytes == 0 || r.snapshotBytes == 0 {
		return max(r.snapshotBytes, now/3)
	}
	return uint64(float64(r.snapshotBytes) * float64(now) / float64(r.stateBytes))
}

// Run measures free space periodically, and compacts the log when space is low, until ctx is done.
func (n *Node) watchSpace(ctx context.Context) {
	tick := time.NewTicker(checkPeriod)
	defer tick.Stop()
	full, started := false, false
	var polling atomic.Bool
	for {
		next := checkPeriod
		started = started || n.hasStarted()
		if free, size := n.space.measure(); size > 0 {
			log := n.logNeeds(size)
			now := diskUsage{free, log + 2*n.snapshotSize()}
			if full {
				now.needed += now.needed / 8 // hysteresis, so that a disk near the limit does not flap
			}
			n.space.latest.Store(&now)
			if now.full() != full {
				full = !full
				n.logDiskSpace(now)
			}
			if free < 2*now.needed {
				next = lowSpacePeriod
			}
			if full && n.IsLeader() && polling.CompareAndSwap(false, true) { // the followers write the same log, so their disks fill up as fast
				n.wg.Go(func() {
					defer polling.Store(false)
					n.pollMembers(ctx)
				})
			}
			if free < now.needed+2*log && n.space.freeing.CompareAndSwap(false, true) {
				n.wg.Go(func() {
					defer n.space.freeing.Store(false)
					if time.Now().After(n.space.retryAt) && n.compact(now.full()) != nil {
						n.space.retryAt = time.Now().Add(snapshotRetryPause)
					}
				})
			}
		}
		tick.Reset(next)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (n *Node) logDiskSpace(now diskUsage) {
	free, needed := megabytes(now.free), megabytes(now.needed)
	if now.full() {
		n.log.Warn("disk is nearly full: free space, enlarge the disk or release unneeded locks; new acquires are rejected unless a majority of the nodes has space",
			"directory", n.cfg.DataDir, "free", free, "needed", needed)
		return
	}
	n.log.Info("disk has enough free space again", "directory", n.cfg.DataDir, "free", free, "needed", needed)
}

func megabytes(n uint64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }

// logNeeds returns the additional bytes that the log will soon need on a disk of the given size.
func (n *Node) logNeeds(disk uint64) uint64 {
	if n.space.segments != nil {
		return n.space.segments.Needs(disk)
	}
	needs := min(2*disklog.DefaultSegmentSize, disk/8)
	if n.space.unused != nil {
		needs -= min(needs, n.space.unused())
	}
	return needs
}

// compact takes a snapshot and keeps only the newest log entries, if that frees space. A follower that
// needs older entries gets the snapshot. On a full disk it first removes all snapshots except the
// newest.
func (n *Node) compact(full bool) error {
	if free, _ := n.space.measure(); n.cfg.Host.OpenDisk == nil && (full || free < n.snapshotSize()*5/4) {
		if err := datadir.KeepNewestSnapshot(n.cfg.DataDir, n.disk); err != nil {
			n.log.Warn("failed to remove old snapshots to free disk space", "error", err)
		}
	}
	last := n.raft.LastIndex()
	if upto := min(n.raft.AppliedIndex(), last-min(last, trailingLogsWhenFull)); !n.wouldFreeLog(upto) && !n.wouldShrinkSnapshot() {
		return nil
	}
	usual := n.raft.ReloadableConfig()
	short := usual
	short.TrailingLogs = min(usual.TrailingLogs, trailingLogsWhenFull)
	if err := n.raft.ReloadConfig(short); err != nil {
		n.log.Warn("failed to compact the log", "error", err)
		return err
	}
	taken := n.raft.Snapshot()
	consensus.EndWith(taken, n.aborted)
	return errors.Join(taken.Error(), n.raft.ReloadConfig(usual)) // Raft has logged the first error
}

// wouldFreeLog reports whether truncating the log up to the given index frees space.
func (n *Node) wouldFreeLog(upto uint64) bool {
	if n.space.segments != nil {
		return n.space.segments.Freed(upto) > 0
	}
	first, err := n.raft.FirstIndex()
	return err == nil && first > 0 && upto >= first+minBoltEntries
}

// wouldShrinkSnapshot reports whether a new snapshot would be much smaller than the latest.
func (n *Node) wouldShrinkSnapshot() bool {
	n.space.mu.Lock()
	saved := n.space.snapshotBytes
	n.space.mu.Unlock()
	return saved > 1<<20 && saved > 2*n.snapshotSize()
}

// errNoSpace rejects a snapshot that would not fit, because it would use up the space that the log
// needs.
var errNoSpace = errors.New("not enough disk space for a snapshot")

// guardedSnapshots is the store that [Monitor.Guard] returns.
type guardedSnapshots struct {
	raft.SnapshotStore
	node *Node
}

// Create implements [raft.SnapshotStore].
func (s guardedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if free, size := s.node.space.measure(); size > 0 && free < s.node.snapshotSize()*7/8 {
		return nil, fmt.Errorf("%w: %s free, about %s needed", errNoSpace, megabytes(free), megabytes(s.node.snapshotSize()))
	}
	return s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
}
