package consensus

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/telemetry/histogram"
)

// quickProbes is how many test writes in a row have to be quick before a disk that was slow is good enough for a
// leader again. There is one test write for each StoreConfig.SlowWrite.
const quickProbes = 25

// probeKey is the key that test writes use, beside the votes. Its value means nothing.
var probeKey = []byte("SemaProbe")

// diskHealth tells whether this node's disk is quick enough for a leader.
type diskHealth struct {
	slow   atomic.Bool
	slowed chan struct{} // holds one token: a write has taken too long
}

// TooSlowToLead reports whether the disk was slow lately. Such a node stands for election only if nobody else is
// elected.
func (s *Store) TooSlowToLead() bool { return s.health.slow.Load() }

// timed measures how long a write takes, and marks the disk as slow if that is too long for a leader.
func (s *Store) timed(h *histogram.Histogram, write func() error) error {
	began := time.Now()
	err := write()
	took := time.Since(began)
	if h != nil {
		h.Observe(int64(took))
	}
	if took > s.cfg.SlowWrite {
		s.health.slow.Store(true) // before the caller can do anything else
		select {
		case s.health.slowed <- struct{}{}:
		default:
		}
	}
	return err
}

// WatchHealth tests a disk that was too slow for a leader until it is quick again. It runs until ctx ends.
func (s *Store) WatchHealth(ctx context.Context) {
	log, limit := s.cfg.Logger, s.cfg.SlowWrite
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.health.slowed:
		}
		log.Warn("disk is too slow for a leader: this node will be a candidate only if no other node is elected", "writeTookMoreThan", limit.String())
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

// probe does one test write. When ctx has ended the disk may be closed, so an error means nothing then.
func (s *Store) probe(ctx context.Context) {
	const what = "probing disk latency"
	defer s.watch(what).stop()
	if s.Err() != nil {
		return
	}
	if err := s.timed(nil, func() error { return s.cfg.Disk.Set(probeKey, nil) }); ctx.Err() == nil {
		_ = s.check(what, err) // it ends the node
	}
}
