package consensus

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/failpoint"
)

// transferPollPeriod is how often a transfer of leadership checks its progress.
const transferPollPeriod = 2 * time.Millisecond

// transfer is one attempt to transfer leadership. Raft's own transfer rejects all entries while it
// runs. If the target hangs, that lasts for seconds, and may continue after this node is reelected
// (hashicorp/raft issue 696). Here the leader instead stops proposing, waits until another member has
// all entries, and sends it the same TimeoutNow request that raft would.
//
// A member proves that it can take over by acknowledging an entry that is proposed for this purpose.
// That does not involve this node's disk, so a leader whose disk hangs can still be replaced.
type transfer struct {
	ended  chan struct{} // closed when the attempt is over
	paused atomic.Bool   // while set, nothing else is proposed

	mu   sync.Mutex
	last map[raft.ServerID]uint64 // the last index that each member has acknowledged during the attempt
}

func (t *transfer) acknowledged(id raft.ServerID, index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last[id] = max(t.last[id], index)
}

// ready returns one of the members that has acknowledged index, if any has.
func (t *transfer) ready(members []raft.Server, index uint64) (raft.Server, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(members, func(s raft.Server) bool { return t.last[s.ID] >= index })
	if i < 0 {
		return raft.Server{}, false
	}
	return members[i], true
}

// Errors of [Raft.TransferLeadership].
var (
	ErrNoSuccessor  = errors.New("no other voter is reachable and caught up; try again")
	ErrNotTakenOver = errors.New("no other node took over leadership; try again")
)

// Successors configures a leadership transfer.
type Successors struct {
	// Able returns the members that may take over. It is called repeatedly, because the membership may change.
	Able func() ([]raft.Server, error)
	// FinalEntry, if set, returns the data of the last entry that this leader writes, or nil for none. It is called
	// when other proposals have been paused.
	FinalEntry func() []byte
	// BeforeElection is called before a member is asked to start an election.
	BeforeElection func()
	// Abort ends the transfer when it is closed.
	Abort <-chan struct{}
}

// AwaitTransfer blocks while a leadership transfer has paused proposals. It must be called before every
// proposal: nodes vote only for a candidate that has all their entries, so a new entry could make the
// election fail.
func (r *Raft) AwaitTransfer(ctx context.Context) {
	t := r.trans.transfer.Load()
	if t == nil || !t.paused.Load() {
		return
	}
	select {
	case <-t.ended:
	case <-ctx.Done():
	}
}

// TransferLeadership transfers leadership to another member and returns that member. If it fails, this
// node remains the leader. It does not wait for this node's disk.
func (r *Raft) TransferLeadership(ctx context.Context, to Successors) (raft.Server, error) {
	able, err := to.Able()
	if err != nil {
		return raft.Server{}, err
	}
	if failpoint.On(failpoint.RaftsTransfer) {
		return able[0], r.Await(ctx, r.LeadershipTransferToServer(able[0].ID, able[0].Address))
	}
	// Each successor gets its own attempt, so that proposals resume while the leader waits for a member that may be down.
	failure := ErrNoSuccessor
	probeTimeout := r.trans.sendTimeout()
	for len(able) > 0 {
		next, err := r.attemptTransfer(ctx, to, able, probeTimeout)
		switch {
		case errors.Is(err, ErrNotTakenOver) && isCanceled(ctx, to.Abort):
			return raft.Server{}, err // the member may be campaigning, and another entry would make it lose
		case errors.Is(err, ErrNotTakenOver):
			failure = err
			probeTimeout = r.electionTimeout() // shorter, because a shutdown may be waiting for the transfer
			able = slices.DeleteFunc(able, func(s raft.Server) bool { return s.ID == next.ID })
		case errors.Is(err, ErrNoSuccessor):
			return raft.Server{}, failure
		default:
			return next, err
		}
	}
	return raft.Server{}, failure
}

// isCanceled reports whether ctx is done or abort is closed.
func isCanceled(ctx context.Context, abort <-chan struct{}) bool {
	select {
	case <-abort:
		return true
	default:
		return ctx.Err() != nil
	}
}

// attemptTransfer transfers leadership to the first candidate that is ready, and returns that member. The error is
// [ErrNoSuccessor] if no candidate becomes ready, and [ErrNotTakenOver] if the returned member did not take over.
func (r *Raft) attemptTransfer(ctx context.Context, to Successors, candidates []raft.Server,
	probeTimeout time.Duration) (raft.Server, error) {
	t := &transfer{ended: make(chan struct{}), last: map[raft.ServerID]uint64{}}
	for !r.trans.transfer.CompareAndSwap(nil, t) {
		if other := r.trans.transfer.Load(); other != nil {
			select {
			case <-other.ended:
			case <-ctx.Done():
				return raft.Server{}, apierror.FromContext(ctx)
			}
		}
	}
	defer close(t.ended)
	defer r.trans.transfer.Store(nil)

	// First, find a member that is able to take over. Entries are proposed as usual in the meantime.
	probe := r.LastIndex() + 1
	r.Barrier(r.electionTimeout())
	if _, found := r.awaitReady(ctx, t, to.Abort, candidates, probeTimeout, func() uint64 { return probe }); !found {
		return raft.Server{}, ErrNoSuccessor
	}

	t.paused.Store(true)
	settled, cancel := context.WithTimeout(ctx, r.electionTimeout()/4) // it would take longer only if this node's disk is slow
	_ = r.Await(settled, r.proposeFinalEntry(to))                      // when this returns, all earlier proposals have completed
	cancel()
	able, err := to.Able()
	if err != nil {
		return raft.Server{}, err
	}
	able = slices.DeleteFunc(able, func(s raft.Server) bool {
		return !slices.ContainsFunc(candidates, func(candidate raft.Server) bool { return candidate.ID == s.ID })
	})
	next, found := r.awaitReady(ctx, t, to.Abort, able, r.electionTimeout(), r.LastIndex)
	if !found {
		return raft.Server{}, ErrNoSuccessor
	}
	to.BeforeElection()
	if !r.handOverTo(ctx, next, to.Abort) {
		return next, ErrNotTakenOver
	}
	return next, nil
}

// proposeFinalEntry proposes the last entry before a transfer: that of [Successors.FinalEntry], or else a barrier.
func (r *Raft) proposeFinalEntry(to Successors) raft.Future {
	if to.FinalEntry != nil {
		if data := to.FinalEntry(); data != nil {
			return r.Apply(data, r.electionTimeout())
		}
	}
	return r.Barrier(r.electionTimeout())
}

// awaitReady waits until one of the members has acknowledged the given index. It returns early if all
// of them are unreachable.
func (r *Raft) awaitReady(ctx context.Context, t *transfer, abort <-chan struct{}, members []raft.Server,
	limit time.Duration, index func() uint64) (next raft.Server, found bool) {
	dropAcksAt := time.Now().Add(r.electionTimeout() / 8)
	r.waitUntil(ctx, limit, abort, func() bool {
		if now := time.Now(); !dropAcksAt.IsZero() && now.After(dropAcksAt) {
			// An acknowledgement may be waiting for this node's disk, and blocking the later ones.
			dropAcksAt = time.Time{}
			r.log.dropAcks()
		}
		next, found = t.ready(members, index())
		return found || !slices.ContainsFunc(members, func(s raft.Server) bool { return r.trans.backoff.reachableSignal(s.ID) == nil })
	})
	return next, found
}

// handOverTo asks a member to start an election, and reports whether this node then lost leadership.
func (r *Raft) handOverTo(ctx context.Context, next raft.Server, abort <-chan struct{}) bool {
	failed := r.trans.sendTimeoutNow(next, r.header())
	r.waitUntil(ctx, 2*r.electionTimeout(), abort, func() bool {
		select {
		case <-failed:
			return true
		default:
			return false
		}
	})
	return r.State() != raft.Leader
}

// sendTimeoutNow asks a member to start an election, without blocking. The returned channel is closed
// if the request fails. The goroutine exits when the connections close, at the latest.
func (t *Transport) sendTimeoutNow(next raft.Server, header raft.RPCHeader) (failed <-chan struct{}) {
	over := make(chan struct{})
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		close(over)
		return over
	}
	t.calls.Go(func() {
		if t.TimeoutNow(next.ID, next.Address, &raft.TimeoutNowRequest{RPCHeader: header}, new(raft.TimeoutNowResponse)) != nil {
			close(over)
		}
	})
	return over
}

// waitUntil waits until condition is true, but only while this node leads, and no longer than the limit.
func (r *Raft) waitUntil(ctx context.Context, limit time.Duration, abort <-chan struct{}, condition func() bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	poll := time.NewTicker(transferPollPeriod)
	defer poll.Stop()
	for r.State() == raft.Leader && !condition() {
		select {
		case <-poll.C:
		case <-abort:
			return
		case <-ctx.Done():
			return
		}
	}
}
