package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// leaderWatcher tracks the current leader, and notifies goroutines that wait for a change.
type leaderWatcher struct {
	wakeup chan struct{} // signals that the leader may have changed

	mu          sync.Mutex
	leader      sema.Leader   // as last seen
	changed     chan struct{} // closed and replaced when leader changes
	respondedAt time.Time     // when leader last responded to a poll, or else when it became known
	failures    int           // polls since then that failed although leader was running
}

func newLeaderWatcher() *leaderWatcher {
	return &leaderWatcher{wakeup: make(chan struct{}, 1), changed: make(chan struct{})}
}

// wake makes watchLeader check the current leader again. It never blocks.
func (w *leaderWatcher) wake() {
	wakeup.Signal(w.wakeup)
}

// set records the current leader, and notifies waiting goroutines if it has changed.
func (w *leaderWatcher) set(leader sema.Leader) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if leader != w.leader {
		w.leader = leader
		w.respondedAt = time.Now()
		w.failures = 0
		close(w.changed)
		w.changed = make(chan struct{})
	}
}

func (w *leaderWatcher) get() (leader sema.Leader, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.leader, w.changed
}

// responded records that the leader has responded to a poll.
func (w *leaderWatcher) responded() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.respondedAt = time.Now()
	w.failures = 0
}

// lastResponse returns the time since which the current leader has not responded to a poll.
func (w *leaderWatcher) lastResponse() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.respondedAt
}

// forwardingFailed records that a poll has failed although the leader was running.
func (w *leaderWatcher) forwardingFailed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failures++
}

// forwardingFailures returns the number of such polls since the last response.
func (w *leaderWatcher) forwardingFailures() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failures
}

// AwaitLeader implements [dispatch.Leaders].
func (w *leaderWatcher) AwaitLeader(ctx context.Context, failed sema.Leader) (sema.Leader, error) {
	for {
		leader, changed := w.get()
		laterTerm := failed.Term != 0 && leader.Term > failed.Term
		if leader.ID != failed.ID || laterTerm {
			failed = sema.Leader{} // that term is over, so the same node is acceptable if it is re-elected
		}
		if leader.ID != "" && leader.ID != failed.ID {
			return leader, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return sema.Leader{}, apierror.FromContext(ctx)
		}
	}
}

// watchLeader tracks the current leader for the health service, for clients and for forwarded calls. It runs until ctx
// is done.
func (n *Node) watchLeader(ctx context.Context) {
	observations := make(chan raft.Observation, 16)
	observer := raft.NewObserver(observations, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	n.raft.RegisterObserver(observer) // never deregistered: Raft holds the observer lock while it syncs the log, so that could block
	lastAddr := ""                    // the Raft address of the last leader
	last := ""
	cutOff := false // this node cannot forward to the leader
	absent := time.After(n.absentLeaderTimeout())
	isMember := false // as of the start of absent; until then, joinCluster logs why the node is waiting
	for {
		before, _ := n.watcher.get()
		leader := n.Leader()
		if leader.RaftAddr != before.RaftAddr || leader.Term != before.Term {
			n.peers.Reconnect(leader.RaftAddr) // the connection may be backing off
		}
		n.watcher.set(leader)
		n.logLeader(before, leader)
		if before.RaftAddr != leader.RaftAddr {
			n.peers.Doubt(before.RaftAddr) // calls forwarded to the old leader need not wait for its response
		}
		if leader.RaftAddr != "" && leader.RaftAddr != lastAddr {
			if n.raft.LeaderWasSilent() {
				n.peers.HangUp(lastAddr)
			}
			lastAddr = leader.RaftAddr
		}
		wasCutOff := cutOff
		cutOff = n.leaderLink.cannotForward(leader)
		if cutOff && !wasCutOff {
			n.log.Warn(cannotForwardProblem, "leader", leader.ID, "raftAddr", leader.RaftAddr)
		}
		n.setServing(leader.ID != "" && !cutOff)
		switch {
		case leader.ID != "":
			last = leader.ID
			absent = nil
			isMember = true
		case before.ID != "":
			absent = time.After(n.absentLeaderTimeout())
		}
		select {
		case <-ctx.Done():
			return
		case <-absent:
			if isMember {
				n.log.Warn("no leader: check that a majority of the nodes is running and reachable from this node",
					"last", last, "for", n.absentLeaderTimeout().String())
			} else {
				isMember = n.record.get().IsMember()
				absent = time.After(n.absentLeaderTimeout())
			}
		case <-observations:
		case <-n.watcher.wakeup:
		}
	}
}

func (n *Node) logLeader(before, now sema.Leader) {
	if now.ID == before.ID || now.ID == "" {
		return
	}
	if now.ID != n.cfg.ID { // serveTerm logs this node's own election
		n.log.Info("leader changed", "leader", now.ID, "raftAddr", now.RaftAddr)
	}
	n.counters.LeaderChanges.Add(1)
}

// absentLeaderTimeout is how long the cluster may lack a leader before that is logged. It exceeds the
// duration of an election.
func (n *Node) absentLeaderTimeout() time.Duration { return max(4*n.cfg.ElectionTimeout, time.Second) }

// pollLeader fetches the leader's client address and commit index periodically, until ctx is done. Raft
// provides neither: the log has only Raft addresses, a node can restart with another client address,
// and a follower's commit index never exceeds its own log.
func (n *Node) pollLeader(ctx context.Context) {
	again := time.NewTimer(0)
	defer again.Stop()
	for {
		leader, changed := n.watcher.get()
		switch leader.ID {
		case "":
			again.Stop()
		case n.cfg.ID:
			n.commitProgress.leaderCommitted(n.raft.AppliedIndex()) // a serving leader has applied all entries of earlier terms
			again.Stop()
		default:
			again.Reset(n.pollLeaderOnce(ctx, leader))
			n.watcher.wake() // the result of cannotForward may have changed
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again.C:
		}
	}
}

// pollLeaderOnce fetches the leader's status, and returns the delay until the next poll.
func (n *Node) pollLeaderOnce(ctx context.Context, leader sema.Leader) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, peerStatusTimeout)
	defer cancel()
	contact := n.raft.LastContact()
	st, access, err := n.statuses.fetch(ctx, rpcclient.LeaderPeer(n.peers, leader))
	if err != nil { // these calls also detect a stalled connection before a client's request needs it
		n.leaderLink.recordFailedPoll(leader, contact)
		return min(n.cfg.ElectionTimeout, commitProgressPeriod)
	}
	n.watcher.responded()
	n.statuses.recordClientAddr(st.ID, st.GRPCAddr)
	if !st.Leader { // it was just elected, and its commit index is not final yet
		return min(n.cfg.ElectionTimeout/8, n.leaderLink.pollPeriod())
	}
	n.commitProgress.leaderCommitted(st.CommitIndex)
	n.capacity.SetFromLeader(st.Room)
	n.updateCapacity()
	n.accessByMember.setFromLeader(access)
	n.logAccess()
	return n.leaderLink.pollPeriod()
}

// WaitLeader blocks until the node has a leader.
func (n *Node) WaitLeader(ctx context.Context) error {
	for {
		leader, changed := n.watcher.get()
		if leader.ID != "" {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-n.done:
			return n.closedError()
		}
	}
}
