package consensus

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/lib/telemetry/histogram"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// quickProbes is the number of consecutive fast probe writes after which a slow disk is fit for a
// leader again. Probes are StoreConfig.SlowWrite apart.
const quickProbes = 25

// ticksPerSlowWrite is the number of ticks of a [writeTimer] in StoreConfig.SlowWrite.
const ticksPerSlowWrite = 8

// probeKey is the stable store key that probes write. Its value is unused.
var probeKey = []byte("SemaProbe")

// diskHealth tracks whether this node's disk is fast enough for a leader.
type diskHealth struct {
	slow    atomic.Bool
	slowed  chan struct{} // signaled when a write takes too long
	doubted chan struct{} // signaled by RequestProbe

	idleTimers sync.Pool // of *writeTimer
}

// TooSlowToLead reports whether the disk was slow recently. Such a node campaigns only if no other node
// is elected.
func (s *Store) TooSlowToLead() bool { return s.health.slow.Load() }

// timed measures how long a write takes, and marks the disk as slow as soon as that is too long for a leader.
func (s *Store) timed(h *histogram.Histogram, write func() error) error {
	defer s.startWriteTimer().stop()
	began := time.Now()
	err := write()
	h.Observe(int64(time.Since(began)))
	return err
}

// writeTimer marks the disk as slow unless it is stopped in time.
//
// The duration of a write includes its waits for a CPU, which can be far longer than the disk needs. A writeTimer therefore
// counts ticks instead of reading the clock. Each tick waits for a CPU too, and a write needs fewer such waits than there
// are ticks.
type writeTimer struct {
	store *Store
	timer *time.Timer

	mu   sync.Mutex
	left int // ticks until the disk is slow; 0 once the timer has been stopped
}

func (s *Store) startWriteTimer() *writeTimer {
	w, reused := s.health.idleTimers.Get().(*writeTimer)
	if !reused {
		w = &writeTimer{store: s}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.left = ticksPerSlowWrite
	if reused {
		w.timer.Reset(w.interval())
	} else {
		w.timer = time.AfterFunc(w.interval(), w.tick)
	}
	return w
}

func (w *writeTimer) interval() time.Duration { return w.store.cfg.SlowWrite / ticksPerSlowWrite }

func (w *writeTimer) tick() {
	runtime.Gosched()             // a timer's goroutine runs ahead of the others
	w.store.cfg.Clock.Monotonic() // blocks while a simulated machine is paused
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.left == 0 {
		return
	}
	w.left--
	if w.left == 0 {
		w.store.health.slow.Store(true)
		wakeup.Signal(w.store.health.slowed)
		w.left = ticksPerSlowWrite // probes may be fast although this write hangs
	}
	w.timer.Reset(w.interval())
}

// stop lets another write reuse the timer, unless a tick is pending, which would count against that write.
func (w *writeTimer) stop() {
	w.mu.Lock()
	w.left = 0
	reusable := w.timer.Stop()
	w.mu.Unlock()
	if reusable {
		w.store.health.idleTimers.Put(w)
	}
}

// RequestProbe makes WatchHealth do one test write, which reveals a stall of an idle disk. It does not block.
func (s *Store) RequestProbe() { wakeup.Signal(s.health.doubted) }

// WatchHealth probes the disk on request, and a slow disk until it is fast enough for a leader again. It
// runs until ctx is canceled.
func (s *Store) WatchHealth(ctx context.Context) {
	log := s.cfg.Logger
	limit := s.cfg.SlowWrite
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.health.doubted:
			s.probe(ctx)
			continue
		case <-s.health.slowed:
		}
		log.Warn("disk is too slow for a leader: this node will be a candidate only if no other node is elected",
			"writeTookMoreThan", limit.String())
		for quick := 0; quick < quickProbes; quick++ {
			select {
			case <-ctx.Done():
				return
			case <-s.health.slowed:
				quick = -1
				continue
			case <-time.After(limit):
			}
			s.probe(ctx)
		}
		s.health.slow.Store(false)
		log.Info("disk is fast enough for a leader again")
	}
}

// probe does one test write. It ignores errors after ctx is canceled, because the disk may be closed by
// then.
func (s *Store) probe(ctx context.Context) {
	const what = "probing disk latency"
	defer s.watch(what).stop()
	if s.Err() != nil {
		return
	}
	if err := s.timed(nil, func() error { return s.cfg.Disk.Set(probeKey, nil) }); ctx.Err() == nil {
		_ = s.check(what, err) // check stops the node on an error
	}
}
