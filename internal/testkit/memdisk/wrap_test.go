package memdisk_test

import (
	"io"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testkit/memdisk"
)

// A cut in front of a real disk ends the handle. What was written stays.
func TestWrapCutLosesNothing(t *testing.T) {
	dir := t.TempDir()
	var disk memdisk.Disk
	var j storeRecorder
	disk.OnStore(j.record)
	d := disk.Wrap(openDirectory(t, dir))
	noError(t, d.StoreLog(entry(1, "a")))
	cut := disk.CutAtNextWrite(false)
	wantErr(t, d.StoreLog(entry(2, "b")), memdisk.ErrCut)
	want(t, "lost", <-cut, 0)
	wantErr(t, d.StoreLog(entry(3, "c")), memdisk.ErrCut)
	wantErr(t, d.Close(), memdisk.ErrCut) // after this the files can be opened again
	wantErr(t, d.Close(), memdisk.ErrCut)
	d = disk.Wrap(openDirectory(t, dir))
	expectEntries(t, d, "1a 2b")
	j.want(t, "a", "b")

	sink := newSnapshot(t, d, 2, "two")
	disk.FailWrites(syscall.ENOSPC)
	wantErr(t, d.StoreLog(entry(3, "c")), syscall.ENOSPC)
	wantErr(t, sink.Close(), syscall.ENOSPC)
	disk.FailWrites(nil)
	expectEntries(t, d, "1a 2b")
	expectSnapshots(t, d, "")
	snapshot(t, d, 2, "two")
	expectSnapshots(t, d, "2:two")
	noError(t, d.Close())
}

func TestWrapInjectsFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var backing, front memdisk.Disk
		d := front.Wrap(open(t, &backing))
		front.SetLatency(time.Second, time.Minute)
		begun := time.Now()
		noError(t, d.StoreLog(entry(1, "a")))
		want(t, "time of a write", time.Since(begun), time.Minute+time.Second)

		front.Stall()
		stalled := start(func() error { return d.StoreLog(entry(2, "b")) })
		advance(time.Hour)
		expectRunning(t, stalled)
		want(t, "lost", front.Cut(false), 0)
		synctest.Wait()
		wantErr(t, result(t, stalled), memdisk.ErrCut)
		front.Unstall()
		wantErr(t, d.Close(), memdisk.ErrCut)
		d = front.Wrap(open(t, &backing)) // d.Close has closed the files
		expectEntries(t, d, "1a")
		written := start(func() error { return d.StoreLog(entry(2, "b")) })
		advance(2 * time.Second)
		front.Cut(false)
		synctest.Wait()
		wantErr(t, result(t, written), memdisk.ErrCut)
		wantErr(t, d.Close(), memdisk.ErrCut)
		expectEntries(t, open(t, &backing), "1a 2b")
		stats := front.Stats()
		want(t, "faults", [2]int{stats.SlowSyncs, stats.Stalled}, [2]int{2, 1})
	})
}

// slowDisk is a real disk with a StoreLogs that is still running when the handle is closed.
type slowDisk struct {
	host.Disk
	entered, leave chan struct{}
	inside         atomic.Int64
	closedInside   atomic.Int64 // operations that were running when it was closed
	closed         atomic.Int64
	cancelled      atomic.Int64
}

func (d *slowDisk) StoreLogs(entries []*raft.Log) error {
	d.inside.Add(1)
	defer d.inside.Add(-1)
	close(d.entered)
	<-d.leave
	return d.Disk.StoreLogs(entries)
}

func (d *slowDisk) Close() error {
	d.closed.Add(1)
	d.closedInside.Add(d.inside.Load())
	return io.ErrNoProgress
}

func (d *slowDisk) IsMonotonic() bool { return true }

type countingSink struct {
	raft.SnapshotSink
	cancelled *atomic.Int64
}

func (s countingSink) Cancel() error { s.cancelled.Add(1); return s.SnapshotSink.Cancel() }

func (d *slowDisk) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, ci uint64,
	trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := d.Disk.Create(v, index, term, c, ci, trans)
	return countingSink{sink, &d.cancelled}, err
}

func TestWrapCloseWaitsForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var backing, front memdisk.Disk
		var j storeRecorder
		front.OnStore(j.record)
		inner := &slowDisk{Disk: open(t, &backing), entered: make(chan struct{}), leave: make(chan struct{})}
		d := front.Wrap(inner)
		writing := start(func() error { return d.StoreLog(entry(1, "a")) })
		<-inner.entered
		front.Stats() // would block if a mutex were held
		closing := start(d.Close)
		synctest.Wait()
		expectRunning(t, closing)
		close(inner.leave)
		synctest.Wait()
		wantErr(t, result(t, closing), io.ErrNoProgress)
		noError(t, d.Close())
		if err := result(t, writing); err == nil {
			t.Fatal("a write succeeded on a handle that was closed")
		}
		want(t, "closed, with operations inside", [2]int64{inner.closed.Load(), inner.closedInside.Load()}, [2]int64{1, 0})
		expectEntries(t, inner.Disk, "1a")
		j.want(t, "a") // the hook is called, as the entry is on the disk
	})
}

func TestWrapDelegatesToInnerDisk(t *testing.T) {
	var front memdisk.Disk
	inner := &slowDisk{Disk: open(t, new(memdisk.Disk))}
	d := front.Wrap(inner)
	monotonic := func(d host.Disk) bool { return d.(raft.MonotonicLogStore).IsMonotonic() }
	want(t, "monotonic", monotonic(d), true)
	want(t, "monotonic in memory", monotonic(inner.Disk), false)

	sink := newSnapshot(t, d, 1, "one")
	front.FailWrites(syscall.EIO)
	wantErr(t, sink.Close(), syscall.EIO)
	noError(t, sink.Cancel())
	want(t, "cancelled once, so that its files are removed", inner.cancelled.Load(), 1)
}
