package consensus

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/failpoint"
)

// rpcFilter stands between the network and raft's main loop, which takes the requests of other nodes one at a time.
// Four kinds of requests could do harm there, and are changed, delayed or answered here:
//
//   - Heartbeats, see handleHeartbeat.
//   - Entries, see laterThanSender and amend.
//   - Requests for a vote, see judgeCandidate.
//   - Snapshots, see receiveSnapshot.
type rpcFilter struct {
	cfg      filterConfig
	requests <-chan raft.RPC // as they come from the network
	toRaft   chan raft.RPC
	received chan receivedSnapshot // complete, and to be installed
	ctx      context.Context
	cancel   context.CancelFunc // tells the goroutines to end, and does not wait for them
	wg       sync.WaitGroup
	node     atomic.Pointer[runningRaft] // nil until raft runs

	newLeader    atomic.Pointer[leaderOfTerm] // a leader that raft does not know of yet; nil: none
	supported    atomicTime                   // when this node last agreed to the election of another, whose log is as long as its own
	ownSnapshots ownSnapshots
	receiving    atomic.Int64 // how many snapshots are being taken in
}

type filterConfig struct {
	fail     func(error) // ends the node
	onLeader func()      // called when newLeader changes; must not block
	// votesFrom is when the node may vote for the first time. Before it was restarted, it may have answered a leader
	// whose lease lasts until then.
	votesFrom time.Time
}

// runningRaft is what the filter needs of raft, once that runs.
type runningRaft struct {
	*raft.Raft
	log       *asyncLogStore
	stable    *stableStore
	snapshots *snapshotStore
	// lostLeader returns the leader, as raft encodes it, if it is gone and another member stands for election. May be
	// nil.
	lostLeader func(ctx context.Context, candidate raft.ServerID) []byte
}

func newRPCFilter(requests <-chan raft.RPC, cfg filterConfig) *rpcFilter {
	f := &rpcFilter{cfg: cfg, requests: requests, toRaft: make(chan raft.RPC), received: make(chan receivedSnapshot)}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.wg.Go(f.run)
	return f
}

// close ends the goroutines and waits for them. The connections must be closed before.
func (f *rpcFilter) close() {
	f.cancel()
	f.wg.Wait()
}

func (f *rpcFilter) run() {
	for {
		select {
		case rpc := <-f.requests:
			f.pass(rpc)
		case s := <-f.received:
			s.answer <- f.install(s.incomingSnapshot)
		case <-f.ctx.Done():
			return
		}
	}
}

// pass hands a request to raft, or answers it. It may change the request, or delay it, in a goroutine of its own.
func (f *rpcFilter) pass(rpc raft.RPC) {
	switch req := rpc.Command.(type) {
	case *raft.InstallSnapshotRequest:
		if failpoint.On(failpoint.SnapshotsLate) {
			f.queue(rpc)
			return
		}
		f.wg.Go(func() { f.receiveSnapshot(rpc, req) })
	case *raft.AppendEntriesRequest:
		if newer := laterThanSender(req); newer != 0 { // the sender was deposed, and stops sending when it hears of that term
			rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: req.RPCHeader, Term: newer}, nil)
			return
		}
		f.amend(req)
		f.queue(rpc)
	case *raft.RequestPreVoteRequest:
		f.judgeCandidate(rpc, req.ID, func(lost []byte) {
			req.Addr = lost
			f.noteSupport(req.LastLogIndex)
		})
	case *raft.RequestVoteRequest:
		if req.LeadershipTransfer {
			f.queue(rpc)
			return
		}
		f.judgeCandidate(rpc, req.ID, func([]byte) { req.LeadershipTransfer = true })
	default:
		f.queue(rpc)
	}
}

// queue hands a request to raft's main loop.
func (f *rpcFilter) queue(rpc raft.RPC) {
	select {
	case f.toRaft <- rpc:
	case <-f.ctx.Done(): // its connection is closed, too
	}
}

// ask hands a request to raft's main loop and waits for the answer.
func (f *rpcFilter) ask(rpc raft.RPC) raft.RPCResponse {
	answer := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answer
	f.queue(rpc)
	select {
	case a := <-answer:
		return a
	case <-f.ctx.Done():
		return raft.RPCResponse{Error: errEnding}
	}
}

var (
	errEnding   = errors.New("the node is shutting down")
	errStarting = errors.New("the node is starting")
)

// handleHeartbeat handles a heartbeat at once, unless that could change the node's state. It reports whether it did.
//
// Raft handles heartbeats in the goroutine of their connection, so that a slow disk does not look like a dead leader.
// But a heartbeat of a newer term makes the node a follower of that term. At that moment its main loop may be about
// to write entries as the leader of the old term, and would write them under the new one. Then two different entries
// would have the same index and term, which must never happen in raft (hashicorp/raft issue 695).
//
// So only two kinds of heartbeats are handled at once: those of the node's own term, if it is a follower, which only
// show that the leader lives, and those of an older term, which are refused. All others go through the main loop.
//
// The term must not change while a heartbeat is handled. If the follower became a candidate of the next term, handle
// would set the term back, and the node could vote twice in a term.
func (f *rpcFilter) handleHeartbeat(rpc raft.RPC, handle func(raft.RPC)) (handled bool) {
	node := f.node.Load()
	heartbeat, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || node == nil {
		return false
	}
	if heartbeat.Term < node.CurrentTerm() { // terms only rise
		handle(rpc)
		return true
	}
	node.stable.duringTerm(heartbeat.Term, func() {
		if handled = node.CurrentTerm() == heartbeat.Term && node.State() == raft.Follower; handled {
			handle(rpc)
		}
	})
	return handled
}

// amend changes a request with entries in two cases in which raft does not do what Figure 2 of the Raft paper says.
//
// First, the leader may have committed more than it sends. Raft would then also treat entries of its own log as
// committed that come after those it was sent. These may come from an earlier leader and may never have been
// committed, so it would apply the wrong ones. So raft is told of no more committed entries than it is sent.
//
// Second, the entry before those that are sent may be the last one of a snapshot, and no longer in the log. Raft only
// knows it as long as its log is empty. After that it would refuse the request, for ever if the first entry of its
// log conflicts with the leader's. But this entry was applied here, and every leader has all that was ever applied.
// So it need not be compared, and is left out of the request.
func (f *rpcFilter) amend(req *raft.AppendEntriesRequest) {
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
	node := f.node.Load()
	if node == nil || req.PrevLogEntry == 0 || req.PrevLogEntry > node.AppliedIndex() {
		return
	}
	if errors.Is(node.log.GetLog(req.PrevLogEntry, new(raft.Log)), raft.ErrLogNotFound) {
		req.PrevLogEntry, req.PrevLogTerm = 0, 0
	}
}

// judgeCandidate hands a request for this node's vote to raft. As long as raft has the name of a leader, it votes for
// nobody, with two exceptions: that leader, and a candidate that was told by the leader to stand. So if the leader is
// gone, pass makes the request look like one of these. All else is decided by raft: whether the candidate may vote,
// terms and logs.
func (f *rpcFilter) judgeCandidate(rpc raft.RPC, candidate []byte, pass func(lost []byte)) {
	f.wg.Go(func() {
		if wait(f.ctx, time.Until(f.cfg.votesFrom)) {
			if node := f.node.Load(); node != nil && node.lostLeader != nil {
				if lost := node.lostLeader(f.ctx, raft.ServerID(candidate)); lost != nil {
					pass(lost)
				}
			}
		}
		f.queue(rpc)
	})
}

// noteSupport records that this node has agreed to the election of a candidate, if that one's log is as long as its
// own.
func (f *rpcFilter) noteSupport(lastIndex uint64) {
	if node := f.node.Load(); node != nil && node.LastIndex() <= lastIndex {
		f.supported.setNow()
	}
}

// hasSupported reports whether this node has recently agreed to the election of another, which may be about to stand.
func (f *rpcFilter) hasSupported(within time.Duration) bool {
	at, ok := f.supported.get()
	return ok && time.Since(at) < within
}

// maxLoopWait is how long a request may wait for raft's main loop if it must not come late.
const maxLoopWait = 5 * time.Millisecond

// tellDuringTerm hands a request to raft's main loop if the term is still this one and the loop is free. It reports
// whether the loop has taken the request. The answer is ignored.
func (f *rpcFilter) tellDuringTerm(ctx context.Context, term uint64, rpc raft.RPC) (taken bool) {
	rpc.RespChan = make(chan raft.RPCResponse, 1)
	f.node.Load().stable.duringTerm(term, func() {
		timer := time.NewTimer(maxLoopWait)
		defer timer.Stop()
		select {
		case f.toRaft <- rpc:
			taken = true
		case <-timer.C: // the loop is busy, perhaps with a vote for another candidate
		case <-ctx.Done():
		case <-f.ctx.Done():
		}
	})
	return taken
}
