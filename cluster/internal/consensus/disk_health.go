package consensus

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/telemetry/histogram"
	"github.com/semanode/sema/internal/wakeup"
)

// quickProbes is the number of consecutive fast probe writes after which a slow disk is fit for a
// leader again. Probes are StoreConfig.SlowWrite apart.
const quickProbes = 25

// probeKey is the stable store key that probes write. Its value is unused.
var probeKey = []byte("SemaProbe")

// diskHealth tracks whether this node's disk is fast enough for a leader.
type diskHealth struct {
	slow   atomic.Bool
	slowed chan struct{} // signaled when a write takes too long
}

// TooSlowToLead reports whether the disk was slow recently. Such a node campaigns only if no other node
// is elected.
func (s *Store) TooSlowToLead() bool { return s.health.slow.Load() }

// timed measures how long a write takes, and marks the disk as slow if that is too long for a leader.
func (s *Store) timed(h *histogram.Histogram, write func() error) error {
	began := time.Now()
	err := write()
	took := time.Since(began)
	h.Observe(int64(took))
	if took > s.cfg.SlowWrite {
		s.health.slow.Store(true) // set here so that it is visible before the write returns
		wakeup.Signal(s.health.slowed)
	}
	return err
}

// WatchHealth probes a slow disk until it is fast enough for a leader again. It runs until ctx is
// canceled.
func (s *Store) WatchHealth(ctx context.Context) {
	log := s.cfg.Logger
	limit := s.cfg.SlowWrite
	for {
		select {
		case <-ctx.Done():
			return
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
