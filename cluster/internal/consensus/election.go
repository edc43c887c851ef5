package consensus

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/member"
)

// turnsPerTimeout is how many candidates may stand in an election timeout. They stand one after the other, because they
// would split the votes otherwise: they have heard the leader last at different moments, and it takes a while to write a
// vote.
const turnsPerTimeout = 5

// slowDiskTimeouts is for how many election timeouts nobody must have led before a node stands whose disk is slow. A slow
// leader is better than none.
const slowDiskTimeouts = 3

// mayStand reports whether this node may ask the others if they would vote for it. It votes in any case.
func (t *Transport) mayStand() bool {
	r := t.raft.Load() // nil when raft asks at once, before it is noted here
	return r == nil || !t.store.TooSlowToLead() || time.Since(r.LastContact()) > slowDiskTimeouts*t.cfg.ElectionTimeout
}

// StandForElection stands for election whenever the leader is gone, or there is none, until ctx or the node ends.
func (r *Raft) StandForElection(ctx context.Context, ending <-chan struct{}) {
	r.noteLeaderChanges()
	shortest := r.electionTimeout() / silencesPerTimeout
	failed, stale := false, false
	for pause := shortest; ctx.Err() == nil; {
		before, _ := r.LeaderWithID()
		look := pause // whoever would not vote for this node may soon see that the leader is gone
		if before != "" && !failed {
			pause = shortest
			look = max(pause, time.Until(r.lastHeard().Add(r.electionTimeout())))
		}
		timer := time.NewTimer(look)
		without := false // a leader, for as long as it takes to elect one
		select {
		case <-ctx.Done():
		case <-ending:
			timer.Stop()
			return
		case <-r.trans.disconnects.news:
		case <-timer.C:
			without = before == ""
		}
		timer.Stop()
		if now := r.hasStaleLeader(); now != stale {
			stale = now
			r.trans.cfg.OnLeader()
		}
		leader, id := r.LeaderWithID() // there may be another by now, and gone as well
		failed = (leader != "" || without) && r.State() == raft.Follower && r.trans.mayStand() && r.isGone(ctx, leader) && !r.stand(ctx, leader, id)
		if failed {
			pause = min(2*pause, r.electionTimeout()) // nobody may be there for long
		}
	}
}

// stand waits for this node's turn, and has raft hold an election if the others want that. It reports whether they do, or
// there is a leader again.
func (r *Raft) stand(ctx context.Context, leader raft.ServerAddress, id raft.ServerID) bool {
	c, term := r.candidacy(id), r.CurrentTerm()
	turn := r.electionTimeout() / turnsPerTimeout
	if c.ahead < 0 || !wait(ctx, time.Duration(c.ahead)*turn) || r.CurrentTerm() != term || !r.isGone(ctx, leader) {
		return true
	}
	last := r.lastHeard()
	if !r.isWanted(ctx, c) || c.ahead > 0 && r.trans.filter.hasSupported(turn) {
		return false
	}
	// Raft stands for election whoever leads by then, so nothing may come in between that takes time.
	if now, _ := r.LeaderWithID(); now != leader || r.State() != raft.Follower || !r.lastHeard().Equal(last) {
		return true // another has stood meanwhile, or the leader is back
	}
	if !r.trans.filter.tellDuringTerm(ctx, term, raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: r.header()}}) {
		return false
	}
	if leader != "" {
		r.trans.cfg.Logger.Info("lost the leader, starting an election", "leader", member.NodeID(id), "silentFor", time.Since(last).String())
	}
	return true
}

// candidacy is what a node needs to be elected.
type candidacy struct {
	ahead  int           // how many of the others stand first; -1: this node has no vote
	others []raft.Server // who may vote for it
	voters int           // of whom it needs a majority: the leader that is gone has a vote, too
}

func (r *Raft) candidacy(leader raft.ServerID) candidacy {
	c := candidacy{ahead: -1}
	ahead := 0
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		c.voters++
		switch {
		case s.ID == r.cfg.Member:
			c.ahead = 0
		case s.ID != leader:
			c.others = append(c.others, s)
			if s.ID < r.cfg.Member {
				ahead++
			}
		}
	}
	if c.ahead == 0 {
		c.ahead = ahead
	}
	return c
}

// isWanted asks the others whether they would vote for this node, as raft does before an election.
func (r *Raft) isWanted(ctx context.Context, c candidacy) bool {
	index := r.LastIndex()
	var last raft.Log
	if err := r.log.GetLog(index, &last); err != nil {
		return false // there is nothing but a snapshot: raft knows its term, and stands when its time has come
	}
	req := &raft.RequestPreVoteRequest{RPCHeader: r.header(), Term: r.CurrentTerm() + 1, LastLogIndex: index, LastLogTerm: last.Term}
	granted := r.trans.requestPreVotes(c.others, req)
	ctx, cancel := context.WithTimeout(ctx, r.electionTimeout())
	defer cancel()
	votes := 1 // its own
	for range c.others {
		if votes > c.voters/2 {
			break
		}
		select {
		case yes := <-granted:
			if yes {
				votes++
			}
		case <-ctx.Done():
			return false
		}
	}
	return votes > c.voters/2
}

// requestPreVotes asks members whether they would vote for this one. The channel has room for all answers. The goroutines
// end with the connections.
func (t *Transport) requestPreVotes(members []raft.Server, req *raft.RequestPreVoteRequest) (granted <-chan bool) {
	answers := make(chan bool, len(members))
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range members {
		if t.closed {
			answers <- false
			continue
		}
		t.calls.Go(func() {
			var resp raft.RequestPreVoteResponse
			err := t.RequestPreVote(s.ID, s.Address, req, &resp)
			answers <- err == nil && resp.Granted
		})
	}
	return answers
}

// header is that of what this node sends as a member.
func (r *Raft) header() raft.RPCHeader {
	self := r.cfg.Member
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: r.trans.EncodePeer(self, r.trans.LocalAddr())}
}
