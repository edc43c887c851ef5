package consensus

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/host"
	"github.com/semanode/sema/internal/telemetry/histogram"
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
		t.Errorf("%d writes came to the disk, the node was told %d times", disk.writes, notified)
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
	failing, notified := make(chan struct{}), make(chan struct{})
	s := NewStore(StoreConfig{Clock: host.System().Clock, Timeout: 10 * time.Millisecond, Fail: func(error) {
		close(failing)
		<-notified
	}})
	op := s.watch("a write")
	<-failing
	op.stop()
	close(notified)
}

// It is not parallel, because allocations are counted for the whole process.
func TestTimingAllocatesNothing(t *testing.T) {
	s := NewStore(StoreConfig{SlowWrite: time.Minute})
	write := func() error { return nil }
	for _, h := range []*histogram.Histogram{nil, histogram.Durations(time.Millisecond, time.Second)} {
		if n := testing.AllocsPerRun(20, func() { _ = s.timed(h, write) }); n != 0 {
			t.Errorf("%v allocations for a write, counted: %v", n, h != nil)
		}
	}
}

func BenchmarkWatch(b *testing.B) {
	s := NewStore(StoreConfig{Clock: host.System().Clock, Timeout: time.Minute})
	b.ReportAllocs()
	for b.Loop() {
		s.watch("a write").stop()
	}
}
