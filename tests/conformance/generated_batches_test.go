//go:build linux

package conformance

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/judge"
	"github.com/semanode/sema/tests/conformance/protocol"
)

const (
	// idleLocks is the number of locks from which a Python process batches its renewals.
	idleLocks = 17
	// holderCopies is the number of locks that replace each holder of a schedule. They have the same client, start and
	// TTL, so their renewals are due together.
	holderCopies = 5
)

// selectBatching selects every other driver that supports batches, and the remaining ones in the next seed. With two
// such drivers, each schedule therefore runs both with and without batches.
func (r *seedRun) selectBatching() {
	next := r.seed%2 == 1
	for _, s := range r.subjects {
		if s.driver.Supports(protocol.FeatureBatch) {
			s.batching = next
			next = !next
		}
	}
}

// holdIdleLocks makes a selected driver hold enough locks to batch its renewals. These locks need no renewal themselves.
func (s *subject) holdIdleLocks() {
	if !s.batching {
		return
	}
	c := s.open(s.driver, s.endpoints)
	for i := range idleLocks {
		s.idle = append(s.idle, c.acquire(s.lockName("idle", i), options{checkEvery: time.Second}))
	}
	for _, a := range s.idle {
		a.awaitAcquired()
	}
}

// observeBatches records whether a batch renews the lock before stop is called. It does not affect the traffic.
func (s *subject) observeBatches(name string) (stop func()) {
	var seen atomic.Bool
	s.record(finding{property: batched, applies: func(judge.Measurements) bool { return seen.Load() }})
	return s.injectEverywhere(proxy.Fault{Requests: proxy.Stall, Containing: name, Spare: func(request []byte) bool {
		if bytes.Contains(request, []byte(`"touch"`)) { // a single call has its method in the path, without quotes
			seen.Store(true)
		}
		return true
	}})
}
