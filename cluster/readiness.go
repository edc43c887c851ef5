package cluster

import (
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// maxBehind is the number of committed entries that a ready node may have left to apply.
	maxBehind = 1000
	// commitProgressPeriod is the interval at which followers poll the leader for its commit index.
	commitProgressPeriod = time.Second
	// readyPollPeriod is the polling interval of WaitReady.
	readyPollPeriod = 10 * time.Millisecond
)

// commitProgress tracks the commit indexes that leaders have reported since this node started. Raft's
// own commit index cannot show how far a follower lags, because it never exceeds the follower's log.
type commitProgress struct {
	first atomic.Uint64 // the first commit index reported; 0 if none
	last  atomic.Uint64 // the highest commit index reported
}

// leaderCommitted records the commit index of a leader. Only one goroutine may call it.
func (p *commitProgress) leaderCommitted(committed uint64) {
	p.last.Store(max(p.last.Load(), committed))
	p.first.CompareAndSwap(0, committed)
}

// behind returns the reason why a node with the given applied index is not ready, or "". The node must
// first apply everything that was committed when it started. After that it may lag by maxBehind
// entries.
func (p *commitProgress) behind(applied, committed uint64) string {
	first := p.first.Load()
	last := max(p.last.Load(), committed)
	switch {
	case first == 0:
		return "no commit index received from a leader yet: check that this node can reach the leader's raft address"
	case applied < first, last > applied+maxBehind:
		return fmt.Sprintf("%d committed entries are not applied yet", max(last, applied)-applied)
	}
	return ""
}
