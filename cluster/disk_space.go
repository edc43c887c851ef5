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

// A disk counts as full while there is still room for what has to go on: touches, releases, and the snapshots by
// which the log gets shorter.

const (
	// diskSpacePeriod is how often a node checks how much of its disk is free. When that is little, it checks every
	// shortDiskSpacePeriod: a busy node may write megabytes in between.
	diskSpacePeriod      = 200 * time.Millisecond
	shortDiskSpacePeriod = 50 * time.Millisecond
	// trailingLogsWhenFull is how many entries a snapshot leaves in the log for followers while the disk is short of
	// room: about what is on its way to them. An entry may have half a megabyte.
	trailingLogsWhenFull = consensus.MaxAppendEntries
	// snapshotRetryPause is how long a node waits after a snapshot that was to free disk space has failed.
	snapshotRetryPause = 10 * time.Second
	// If the log is in BoltDB, a snapshot is only taken to free space if that removes at least minBoltEntries
	// entries. The file does not get shorter, but later entries can use the space.
	minBoltEntries = 4096
)

// diskSpace is what a node knows of the space on its disk. Its zero value knows nothing.
type diskSpace struct {
	measure  func() (free, size uint64) // returns zeros if it is not known
	segments *disklog.Log               // nil: the log is in another store
	unused   func() uint64              // returns how many bytes of the log's file can be used again; nil: none

	latest  atomic.Pointer[diskUsage] // nil: not known
	freeing atomic.Bool               // set while a snapshot is taken to free space; guards retryAt
	retryAt time.Time

	mu            sync.Mutex // guards what follows
	snapshotBytes uint64     // size of the newest snapshot
	stateBytes    uint64     // what its state took in memory
}

// diskUsage is in bytes. The disk counts as full if fewer are free than needed.
type diskUsage struct{ free, needed uint64 }

func (f diskUsage) full() bool { return f.free < f.needed }

// diskRoom returns how many bytes are free on this node's disk, and how many are needed for it not to count as full.
// Both are zero if that is not known. It does not wait for the disk.
func (n *Node) diskRoom() (free, needed uint64) {
	if f := n.space.latest.Load(); f != nil {
		return f.free, f.needed
	}
	return 0, 0
}

// initDiskSpace chooses how the node finds out how much is free. It is called before raft runs.
func (n *Node) initDiskSpace() {
	host := n.cfg.Host
	switch {
	case host.DiskRoom != nil:
		n.space.measure = host.DiskRoom
	case host.OpenDisk != nil || host.WrapDisk != nil: // the disk is simulated, so this machine's free space means nothing
		n.space.measure = func() (free, size uint64) { return 0, 0 }
	default:
		n.space.measure = func() (free, size uint64) { return disklog.Room(n.cfg.DataDir) }
	}
}

// noteSnapshot records the size of the newest snapshot, and how much memory its state takes.
func (n *Node) noteSnapshot(size int64) {
	r := &n.space
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshotBytes, r.stateBytes = uint64(max(0, size)), n.machine.Bytes()
}

// snapshotSize estimates how many bytes a snapshot of the present state would take.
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

// watchSpace looks how much of the disk is free, until ctx ends.
func (n *Node) watchSpace(ctx context.Context) {
	tick := time.NewTicker(diskSpacePeriod)
	defer tick.Stop()
	full, started := false, false
	var asking atomic.Bool
	for {
		next := diskSpacePeriod
		started = started || n.hasStarted()
		if free, size := n.space.measure(); size > 0 {
			log := n.logNeeds(size)
			now := diskUsage{free, log + 2*n.snapshotSize()}
			if full {
				now.needed += now.needed / 8 // hysteresis: otherwise a disk near the limit would change between full and not full all the time
			}
			n.space.latest.Store(&now)
			if now.full() != full {
				full = !full
				n.logDiskSpace(now)
			}
			if free < 2*now.needed {
				next = shortDiskSpacePeriod
			}
			if full && n.IsLeader() && asking.CompareAndSwap(false, true) { // the others write the same log, so their disks fill up as fast
				n.wg.Go(func() {
					defer asking.Store(false)
					n.askMembers(ctx)
				})
			}
			if free < now.needed+2*log && n.space.freeing.CompareAndSwap(false, true) {
				n.wg.Go(func() {
					defer n.space.freeing.Store(false)
					if time.Now().After(n.space.retryAt) && n.freeDiskSpace(now.full()) != nil {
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

// logNeeds returns how many more bytes the log will soon take, on a disk of this size.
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

// freeDiskSpace takes a snapshot and leaves only the newest entries in the log, if that frees anything. A follower
// that lacks older ones is sent the snapshot. On a full disk all snapshots but the newest are removed first.
func (n *Node) freeDiskSpace(full bool) error {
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
	return errors.Join(taken.Error(), n.raft.ReloadConfig(usual)) // raft has logged the first error
}

// wouldFreeLog reports whether space gets free if the log is removed up to this entry.
func (n *Node) wouldFreeLog(upto uint64) bool {
	if n.space.segments != nil {
		return n.space.segments.Freed(upto) > 0
	}
	first, err := n.raft.FirstIndex()
	return err == nil && first > 0 && upto >= first+minBoltEntries
}

// wouldShrinkSnapshot reports whether a new snapshot would be much smaller than the newest there is.
func (n *Node) wouldShrinkSnapshot() bool {
	n.space.mu.Lock()
	saved := n.space.snapshotBytes
	n.space.mu.Unlock()
	return saved > 1<<20 && saved > 2*n.snapshotSize()
}

// errNoRoom is why a snapshot is not begun: if it did not fit, it would take the space that the log needs.
var errNoRoom = errors.New("not enough disk space for a snapshot")

// snapshotsWithRoom refuses to begin a snapshot for which there is no space on the disk.
type snapshotsWithRoom struct {
	raft.SnapshotStore
	node *Node
}

// Create implements [raft.SnapshotStore].
func (s snapshotsWithRoom) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if free, size := s.node.space.measure(); size > 0 && free < s.node.snapshotSize()*7/8 {
		return nil, fmt.Errorf("%w: %s free, about %s needed", errNoRoom, megabytes(free), megabytes(s.node.snapshotSize()))
	}
	return s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
}
