package consensus

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/server/host"
)

// contacts records the members' responses to heartbeats and entries. The leader derives its lease from them, and
// detects members that have become silent.
type contacts struct {
	clock host.Clock

	mu   sync.Mutex
	term uint64
	sent map[raft.ServerID]time.Duration // when each member's latest acknowledged request of that term was sent
	// received holds the time of each member's latest response in any term, by node ID.
	received map[string]time.Duration
}

func (c *contacts) now() time.Duration {
	if c.clock == nil { // only in tests of the transport
		return 0
	}
	return c.clock.Monotonic()
}

func (c *contacts) answered(id raft.ServerID, term uint64, sent time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term > c.term || c.sent == nil {
		c.term = term
		c.sent = map[raft.ServerID]time.Duration{}
	}
	if term == c.term {
		c.sent[id] = max(c.sent[id], sent)
	}
}

// responded records that a member has just responded, even if it rejected the request.
func (c *contacts) responded(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.received == nil {
		c.received = map[string]time.Duration{}
	}
	c.received[member.NodeID(id)] = c.now()
}

// Silence returns the time since the node with the given ID last responded to a heartbeat from this node. It returns
// zero if that node has never responded. The result is meaningful only on the leader.
func (r *Raft) Silence(nodeID string) time.Duration {
	c := &r.trans.contacts
	c.mu.Lock()
	defer c.mu.Unlock()
	at, ok := c.received[nodeID]
	if !ok {
		return 0
	}
	return c.now() - at
}

// quorum returns the send time of the latest request of the given term that a majority has
// acknowledged. The leader counts as acknowledging immediately. Without a majority, quorum returns the
// minimum duration.
func (c *contacts) quorum(term uint64, members []raft.Server, self raft.ServerID) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	var sent []time.Duration
	for _, s := range members {
		switch {
		case s.Suffrage != raft.Voter:
		case s.ID == self:
			sent = append(sent, c.now())
		default:
			at, answered := c.sent[s.ID]
			if !answered || term != c.term {
				at = math.MinInt64
			}
			sent = append(sent, at)
		}
	}
	if len(sent) == 0 {
		return math.MinInt64
	}
	slices.Sort(sent)
	return sent[(len(sent)-1)/2]
}
