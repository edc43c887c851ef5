package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft puts at most [MaxAppendEntries] entries in a request, and a follower needs a round trip and a sync for each. A
// distant follower could therefore take minutes to catch up, or never do so while the leader writes. A higher limit in
// raft would enlarge the allocation of every request, and would make requests time out on a slow link. Instead, the
// transport extends full requests, as far as the follower's previous response shows that its link can carry them.
//
// This relies on raft taking the follower's next index from the request after it was sent.

const (
	// maxExtendedBytes is the size up to which a request is extended.
	maxExtendedBytes = 1 << 20
	// maxGrowth limits a request to this multiple of the previous one, because a link may allow only short bursts.
	maxGrowth = 4
	// entryOverhead is the approximate size of an encoded entry without its data.
	entryOverhead = 80
)

// requestBudgets tracks the size up to which the requests to each member may be extended. It is safe for concurrent use.
type requestBudgets struct {
	mu       sync.Mutex
	byMember map[raft.ServerID]requestBudget
}

type requestBudget struct {
	term   uint64
	bytes  int
	normal time.Duration // the response time of a request that was neither extended nor queued
}

// get returns a member's budget in bytes. It is zero until the member has accepted entries in the term.
func (b *requestBudgets) get(id raft.ServerID, term uint64) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if budget := b.byMember[id]; budget.term == term {
		return budget.bytes
	}
	return 0
}

// A timedRequest is a request and the time until its response.
type timedRequest struct {
	args      *raft.AppendEntriesRequest
	took      time.Duration
	pipelined bool // took includes the wait for earlier requests
}

// accepted records that a member accepted a request. It scales the budget so that the next response takes about
// allowance longer than a normal one.
func (b *requestBudgets) accepted(id raft.ServerID, r timedRequest, allowance time.Duration) {
	if len(r.args.Entries) == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	previous, known := b.byMember[id]
	mayBeSlower := r.pipelined || len(r.args.Entries) > MaxAppendEntries
	normal := r.took
	if known && mayBeSlower {
		normal = min(normal, previous.normal)
	}
	growth := min(float64(normal+allowance)/float64(max(r.took, 1)), maxGrowth)
	bytes := min(growth*float64(encodedBytes(r.args.Entries...)), maxExtendedBytes)
	if b.byMember == nil {
		b.byMember = map[raft.ServerID]requestBudget{}
	}
	b.byMember[id] = requestBudget{term: r.args.Term, bytes: int(bytes), normal: normal}
}

// reset makes the next request to a member one of the normal size.
func (b *requestBudgets) reset(id raft.ServerID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.byMember, id)
}

func encodedBytes(entries ...*raft.Log) int {
	return dataBytes(entries) + len(entries)*entryOverhead
}

// updateBudget records the response to a request. Heartbeats share the link with entries, so extended requests should
// delay them by only about a quarter of the election timeout.
func (t *Transport) updateBudget(id raft.ServerID, r timedRequest, resp *raft.AppendEntriesResponse) {
	if !resp.Success {
		t.budgets.reset(id)
		return
	}
	allowance := t.cfg.ElectionTimeout / 4
	if r.pipelined {
		allowance /= 2 // several requests are extended before a response shows their effect
	}
	t.budgets.accepted(id, r, allowance)
}

// extend appends further entries to a full request, within the member's budget.
//
// The caller must call [Transport.newerTerm] afterwards, because a newer leader may have written those entries.
func (t *Transport) extend(id raft.ServerID, args *raft.AppendEntriesRequest) {
	r := t.raft.Load()
	if r == nil || len(args.Entries) < MaxAppendEntries {
		return
	}
	remaining := t.budgets.get(id, args.Term) - encodedBytes(args.Entries...)
	last := r.LastIndex()
	for index := lastEntry(args) + 1; index <= last && remaining > 0; index++ {
		entry := new(raft.Log)
		if err := t.log.GetLog(index, entry); err != nil {
			return // raft handles the error when it reads this entry for the next request
		}
		remaining -= encodedBytes(entry)
		if remaining >= 0 {
			args.Entries = append(args.Entries, entry)
		}
	}
}
