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
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/failpoint"
)

// leader is what a node has while it leads, for one term.
type leader struct {
	node      *Node
	term      uint64
	clock     *clock
	lease     *lease
	startedAt time.Time  // the wall time at which the host's monotonic clock showed zero, as calculated when the term began
	deadlines *deadlines // of all holds
	// awaitedDeadlines has only the holds for which somebody waits in line. The leader ends these at their deadline.
	// It ends others only when somebody asks for their semaphore, or after the retention time.
	awaitedDeadlines *deadlines
	// finishedDeadlines has those holds that were released and last until their deadline. Nobody comes back to them, so
	// they are ended then.
	finishedDeadlines *deadlines
	besideLines       besideLines
	waiters           *waiters
	overdueSearch     overdueSearch
	level             atomic.Int32             // commands up to this level are known to all members
	behind            atomic.Pointer[[]string] // the members that understand less than this node; nil until all have said so, or do not answer
	queue             chan *proposal
	bulk              bulkQueue
	queued            atomic.Int64    // commands in queue
	wakeProposerAt    atomic.Int64    // the proposer is woken when so many commands are in the queue, see awaitBatch
	queueFilled       chan struct{}   // holds one token when the queue has reached wakeProposerAt
	pendingBytes      atomic.Int64    // by how much the commands in the queue and on their way through the log will make the state grow
	pendingAttempts   pendingAttempts // the attempts of the acquires among these commands
	lastStamp         atomic.Int64    // cluster time of the last proposed entry
	clockEntryDue     chan struct{}   // holds one token when the proposer should write a clock entry
	ctx               context.Context
	ended             chan struct{} // closed when the proposer has answered everything that it took
	raftGone          chan struct{} // closed when nobody waits for raft's answers any more, see awaitRaft
}

// lead begins and ends terms as leader when raft says so, until ctx ends.
func (n *Node) lead(ctx context.Context) {
	stop := func() {}
	defer func() { stop() }()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.raft.Deposed():
			if n.raft.State() != raft.Leader { // otherwise it has been elected again since
				stop()
				stop = func() {}
			}
		case leading := <-n.raft.LeaderCh():
			// The channel keeps only the latest value. So true may follow true, and then a new term has begun.
			stop()
			stop = func() {}
			if leading {
				stop = n.startLeading(ctx)
			}
		}
	}
}

// startLeading begins a term as leader and returns at once. stop ends the term, and waits until it has ended.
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
	wg.Go(func() { n.leaveWhenDiskIsSlow(ctx) })
	return func() {
		cancel()
		wg.Wait()
	}
}

// serveTerm runs everything that a leader does, for one term. It ends with ctx.
func (n *Node) serveTerm(ctx context.Context, raftGone chan struct{}) {
	l, err := n.newLeader(ctx, raftGone)
	if err != nil {
		return // deposed again, or stopping; raft says so through LeaderCh
	}
	n.updateRoom() // from what the last leader has told, until the members have answered this one
	n.leader.Store(l)
	n.watcher.wake()
	n.log.Info("became the leader", "term", l.term, "clusterTime", time.Duration(l.clock.base).String())
	var wg sync.WaitGroup
	wg.Go(l.propose)
	wg.Go(l.watchDeadlines)
	wg.Go(l.watchLines)
	wg.Go(l.promote)
	wg.Go(l.watchUpgrade)
	wg.Go(l.watchReachability)
	wg.Go(l.watchRoom)
	wg.Go(l.watchUsers)
	if n.counters.enabled {
		wg.Go(l.countOverdue)
	}
	<-ctx.Done()
	n.leader.CompareAndSwap(l, nil)
	wg.Wait()
	n.log.Info("no longer the leader", "term", l.term)
}

// newLeader waits until this node has applied everything that was committed before its term. Cluster time then goes
// on from where the last leader left it, so no hold has grown older while there was no leader. newLeader also
// proposes an entry of its own, which tells the others the present wall time.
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
				// If this node was deposed and elected again since the barrier, its entries get a later term than
				// this one. Then the state machine ignores their stamps.
				term:              n.raft.CurrentTerm(),
				clock:             newClock(base, n.cfg.Host.Clock),
				startedAt:         monotonicZero(n.cfg.Host.Clock),
				lease:             newLease(consensus.LeaseDuration(n.cfg.ElectionTimeout), n.cfg.Host.Clock),
				deadlines:         newDeadlines(),
				awaitedDeadlines:  newDeadlines(),
				finishedDeadlines: newDeadlines(),
				waiters:           newWaiters(n.cfg.WaiterLinger, n.cfg.WaiterGrace),
				overdueSearch:     overdueSearch{running: make(chan struct{}, 1)},
				queue:             make(chan *proposal, maxQueued),
				bulk:              bulkQueue{next: make(chan *proposal)},
				queueFilled:       make(chan struct{}, 1),
				clockEntryDue:     make(chan struct{}, 1),
				ctx:               ctx,
				ended:             make(chan struct{}),
				raftGone:          raftGone,
			}
			l.lease.quorumContact = func() time.Duration { return n.raft.QuorumContact(l.term) }
			l.waiters.forwarders = newForwarders(n.raft.Silence, n.cfg.ElectionTimeout)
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
