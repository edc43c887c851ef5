package consensus

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/lib/telemetry/histogram"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testutil"
)

func TestNothingIsWrittenAfterAFailure(t *testing.T) {
	t.Parallel()
	disk := &failingDisk{err: errors.New("no space left")}
	notified := 0
	s := NewStore(StoreConfig{Disk: disk, Clock: host.System().Clock, Timeout: time.Minute, SlowWrite: time.Minute, Fail: func(error) { notified++ }})
	first := s.StoreLog(&raft.Log{Index: 1})
	disk.err = nil
	for i, err := range []error{first, s.StoreLog(&raft.Log{Index: 1}), s.DeleteRange(1, 1), s.Set([]byte(CurrentTermKey), nil), s.SetUint64([]byte(CurrentTermKey), 1)} {
		if !errors.Is(err, first) || !strings.Contains(err.Error(), "disk failed: writing the log: no space left") {
			t.Errorf("write %d: %v", i, err)
		}
	}
	if disk.writes != 1 || notified == 0 {
		t.Errorf("got %d writes and %d calls to Fail, want 1 and at least 1", disk.writes, notified)
	}
}

type failingDisk struct {
	host.Disk
	err    error
	writes int
}

func (d *failingDisk) StoreLogs([]*raft.Log) error        { d.writes++; return d.err }
func (d *failingDisk) DeleteRange(_, _ uint64) error      { d.writes++; return d.err }
func (d *failingDisk) Set(_, _ []byte) error              { d.writes++; return d.err }
func (d *failingDisk) SetUint64(_ []byte, _ uint64) error { d.writes++; return d.err }

// An operation must be able to return after its timeout while the Fail callback is still blocked, for
// example in a slow logger.
func TestOperationStopDoesNotWaitForFail(t *testing.T) {
	t.Parallel()
	failing := make(chan struct{})
	notified := make(chan struct{})
	s := NewStore(StoreConfig{Clock: host.System().Clock, Timeout: 10 * time.Millisecond, Fail: func(error) {
		close(failing)
		<-notified
	}})
	op := s.watch("a write")
	<-failing
	op.stop()
	close(notified)
}

// It is not parallel, because allocations are counted for the whole process. It needs many runs, because the race
// detector makes a sync.Pool drop some of its items.
func TestTimingAllocatesNothing(t *testing.T) {
	s := NewStore(StoreConfig{SlowWrite: time.Minute})
	write := func() error { return nil }
	for _, h := range []*histogram.Histogram{nil, histogram.Durations(time.Millisecond, time.Second)} {
		if n := testing.AllocsPerRun(1000, func() { _ = s.timed(h, write) }); n != 0 {
			t.Errorf("%v allocations for a write, counted: %v", n, h != nil)
		}
	}
}

// pausableClock blocks its readers while the gate is shut, like the clock of a simulated machine.
type pausableClock struct {
	host.Clock
	gate gate.Gate
}

func (c *pausableClock) Monotonic() time.Duration {
	c.gate.Pass(nil)
	return 0
}

// Time during which the machine is paused does not count toward the disk timeout. An operation that
// really takes that long is reported.
func TestPauseIsNotAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 10 * time.Second
		var clock pausableClock
		failed := make(chan error, 1)
		s := NewStore(StoreConfig{Clock: &clock, Timeout: timeout, Fail: func(err error) { failed <- err }})

		op := s.watch("a paused write")
		clock.gate.Shut()
		time.Sleep(3 * timeout)
		clock.gate.Open()
		time.Sleep(timeout / 2)
		op.stop()
		if synctest.Wait(); len(failed) > 0 {
			t.Fatalf("a pause was reported as a stall: %v", <-failed)
		}

		defer s.watch("a hung write").stop() // reuses the pooled operation
		began := time.Now()
		err := testutil.Receive(t, "the stall to be reported", failed)
		if took := time.Since(began); took != timeout || !strings.Contains(err.Error(), "disk stalled: a hung write") {
			t.Errorf("got %q after %v, want a stall after %v", err, took, timeout)
		}
	})
}

// An operation that returns while KeepWaiting runs must not stop the node, nor must the next operation.
func TestOperationEndsDuringKeepWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 10 * time.Second
		keepWaiting := func() bool {
			time.Sleep(timeout / 2)
			return false
		}
		s := NewStore(StoreConfig{Clock: new(pausableClock), Timeout: timeout, KeepWaiting: keepWaiting,
			Fail: func(err error) { t.Error(err) }})
		op := s.watch("a late write")
		time.Sleep(timeout + timeout/4)
		op.stop()
		op = s.watch("the next write")
		time.Sleep(timeout / 2)
		op.stop()
		if n := s.SlowOperations(); n != 0 {
			t.Errorf("%d operations still count as slow", n)
		}
	})
}

func BenchmarkWatch(b *testing.B) {
	s := NewStore(StoreConfig{Clock: host.System().Clock, Timeout: time.Minute})
	b.ReportAllocs()
	for b.Loop() {
		s.watch("a write").stop()
	}
}
