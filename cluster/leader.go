package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/waiters"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/failpoint"
)

// A Leader serves requests for one term.
type leader struct {
	node      *Node
	term      uint64
	clock     *clock
	lease     *lease
	startedAt time.Time  // the wall time at which the monotonic clock was zero, as of the start of the term
	deadlines *deadlines // of all locks
	// contendedDeadlines has only the locks with waiters, which are expired at their deadline. Other
	// locks are expired when a client tries to acquire them, or after the retention period.
	contendedDeadlines *deadlines
	// releasedDeadlines has the locks that were released during their minimum hold time. No client
	// returns for them, so they are removed at their deadline.
	releasedDeadlines *deadlines
	sharedQueues      sharedQueues
	waiters           *waiters.Registry
	expiredScan       expiredScan
	level             atomic.Int32             // the feature level that all members support
	outdated          atomic.Pointer[[]string] // members with a lower level than this node; nil until all have responded or timed out
	queue             chan *proposal
	bulk              bulkQueue
	queued            atomic.Int64    // commands in queue
	wakeProposerAt    atomic.Int64    // the queue length at which enqueue signals queueFilled; see awaitBatch
	queueFilled       chan struct{}   // signals that the queue has reached wakeProposerAt
	pendingBytes      atomic.Int64    // the expected growth of the state from queued and in-flight commands
	pendingAttempts   pendingAttempts // the attempts of the acquires among these commands
	lastStamp         atomic.Int64    // cluster time of the last proposed entry
	clockEntryDue     chan struct{}   // signals that the proposer should write a clock entry
	ctx               context.Context
	ended             chan struct{} // closed when the proposer has completed every proposal that it took
	raftGone          chan struct{} // closed when Raft's results are no longer worth waiting for
}

// lead starts and stops terms as leader, following Raft's state, until ctx is done.
func (n *Node) lead(ctx context.Context) {
	stop := func() {}
	defer func() { stop() }()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.raft.Deposed():
			if n.raft.State() != raft.Leader { // otherwise it was re-elected in the meantime
				stop()
				stop = func() {}
			}
		case leading := <-n.raft.LeaderCh():
			// The channel keeps only the latest value, so true can follow true if a new term has begun.
			stop()
			stop = func() {}
			if leading {
				stop = n.startLeading(ctx)
			}
		}
	}
}

// startLeading starts a term as leader in the background. stop ends the term and waits for it.
func (n *Node) startLeading(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	served, raftGone := make(chan struct{}), make(chan struct{})
	wg.Go(func() {
		defer close(served)
		n.serveTerm(ctx, raftGone)
	})
	wg.Go(func() {
		defer close(raftGone)
		n.awaitRaft(ctx, served)
	})
	wg.Go(func() { n.resignIfDiskIsSlow(ctx) })
	return func() {
		cancel()
		wg.Wait()
	}
}

// serveTerm runs all duties of a leader until ctx is done.
func (n *Node) serveTerm(ctx context.Context, raftGone chan struct{}) {
	l, err := n.newLeader(ctx, raftGone)
	if err != nil {
		return // deposed or stopping; lead learns of it through LeaderCh
	}
	n.updateCapacity() // from the previous leader's data, until the members respond
	n.leader.Store(l)
	n.watcher.wake()
	n.log.Info("became the leader", "term", l.term, "clusterTime", time.Duration(l.clock.base).String())
	var wg sync.WaitGroup
	wg.Go(l.propose)
	wg.Go(l.watchDeadlines)
	wg.Go(l.watchQueues)
	wg.Go(l.promoteMembers)
	wg.Go(l.watchUpgrade)
	wg.Go(l.watchReachability)
	wg.Go(l.watchCapacity)
	wg.Go(func() { n.capacity.WatchClients(ctx) })
	if n.counters.enabled {
		wg.Go(l.countExpired)
	}
	<-ctx.Done()
	n.leader.CompareAndSwap(l, nil)
	wg.Wait()
	n.log.Info("no longer the leader", "term", l.term)
}

// New begins a term, which lasts until ctx is done. The caller must then call [Leader.Run]. Closing
// raftGone stops the leader from waiting for the results of its entries.
//
// New waits until the node has applied all entries of earlier terms. Cluster time continues from the
// last of them, so locks do not age while there is no leader. New then commits an empty entry, which
// gives the followers the current wall time. It returns an error if the node is deposed first.
func (n *Node) newLeader(ctx context.Context, raftGone chan struct{}) (*leader, error) {
	for {
		n.raft.AwaitTransfer(ctx)
		err := n.raft.Await(ctx, n.raft.Barrier(enqueueTimeout))
		if err == nil {
			base := n.machine.Clock()
			if failpoint.On(failpoint.WallClock) {
				base = fsm.Time(n.cfg.Host.Clock.Wall().UnixNano())
			}
			if failpoint.On(failpoint.TimeTaken) {
				base = base.Add(n.cfg.ElectionTimeout)
			}
			l := &leader{
				node: n,
				// If this node was deposed and re-elected since the barrier, its entries get a later
				// term than this one, and the state machine ignores their timestamps.
				term:               n.raft.CurrentTerm(),
				clock:              newClock(base, n.cfg.Host.Clock),
				startedAt:          monotonicZero(n.cfg.Host.Clock),
				lease:              newLease(consensus.LeaseDuration(n.cfg.ElectionTimeout), n.cfg.Host.Clock),
				deadlines:          newDeadlines(),
				contendedDeadlines: newDeadlines(),
				releasedDeadlines:  newDeadlines(),
				waiters: waiters.New(waiters.Config{
					Linger: n.cfg.WaiterLinger, Grace: n.cfg.WaiterGrace,
					Silence: n.raft.Silence, ElectionTimeout: n.cfg.ElectionTimeout, Tracer: n.tracer.Tracer,
				}),
				expiredScan:   expiredScan{running: make(chan struct{}, 1)},
				queue:         make(chan *proposal, maxQueued),
				bulk:          bulkQueue{next: make(chan *proposal)},
				queueFilled:   make(chan struct{}, 1),
				clockEntryDue: make(chan struct{}, 1),
				ctx:           ctx,
				ended:         make(chan struct{}),
				raftGone:      raftGone,
			}
			l.lease.quorumContact = func() time.Duration { return n.raft.QuorumContact(l.term) }
			l.wakeProposerAt.Store(neverWake)
			l.level.Store(int32(n.machine.Level()))
			if _, err = l.awaitEntry(l.proposeEntry(newEntry())); err == nil {
				return l, nil
			}
		}
		busy := errors.Is(err, raft.ErrEnqueueTimeout) || errors.Is(err, sema.ErrOverloaded)
		if ctx.Err() != nil || !busy && n.raft.State() != raft.Leader {
			return nil, err
		}
		if !busy {
			select {
			case <-ctx.Done():
			case <-time.After(clockTick):
			}
		}
	}
}

// notLeader returns the error for calls that only the leader can serve.
func (n *Node) notLeader() error { return &sema.NotLeaderError{Leader: n.Leader()} }
