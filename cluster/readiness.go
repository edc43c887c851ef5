package cluster

import (
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// maxBehind is how many committed entries a ready node may not have applied yet.
	maxBehind = 1000
	// commitProgressPeriod is how often the leader is asked how far the log is committed.
	commitProgressPeriod = time.Second
	// readyPollPeriod is how often to look while waiting for a node to be ready.
	readyPollPeriod = 10 * time.Millisecond
)

// commitProgress is how far the log is committed, as leaders have reported it since this node started. On a follower,
// raft's own commit index is of no use for that: it never goes beyond the end of the follower's log, however far
// behind that is. The zero value has heard of no leader.
type commitProgress struct {
	first atomic.Uint64 // the first commit index that a leader has reported; 0: none yet
	last  atomic.Uint64 // the highest
}

// leaderCommitted records the commit index of a leader. Only one goroutine may call it.
func (p *commitProgress) leaderCommitted(committed uint64) {
	p.last.Store(max(p.last.Load(), committed))
	p.first.CompareAndSwap(0, committed)
}

// behind says, in words, why a node that has applied the log up to an entry is not ready, or returns "". The node
// must first apply everything that was committed when it started. From then on it may lag a little.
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
