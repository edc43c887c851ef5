package consensus

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A node campaigns in the same term as the winner, which then goes silent.
func TestCandidateForgetsFailedLeader(t *testing.T) {
	for name, then := range map[string]func(t *testing.T, f *follower, r *Raft){
		"votes for another candidate": func(t *testing.T, f *follower, _ *Raft) {
			roundTrip := &raft.RequestPreVoteRequest{RPCHeader: leaderHeader(3), Term: 3, LastLogIndex: 1, LastLogTerm: 1}
			if !f.roundTrip(roundTrip).(*raft.RequestPreVoteResponse).Granted {
				t.Error("pre-vote denied, want granted")
			}
			vote := &raft.RequestVoteRequest{RPCHeader: leaderHeader(3), Term: 3, LastLogIndex: 1, LastLogTerm: 1}
			if !f.roundTrip(vote).(*raft.RequestVoteResponse).Granted {
				t.Error("vote denied, want granted")
			}
		},
		"the leader comes back": func(t *testing.T, f *follower, r *Raft) {
			if !f.append(2, 1, 1, 1, 1) {
				t.Error("the leader's entries were rejected")
			}
			if leader, _ := r.KnownLeader(); leader != "n3" || r.State() != raft.Follower || r.CurrentTerm() != 2 {
				t.Errorf("got %v in term %d with leader %q, want Follower in term 2 with leader n3", r.State(), r.CurrentTerm(), leader)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t)
				var notified atomic.Int64
				r := &Raft{Raft: f.raft, log: f.log, cfg: Config{Member: "n1"}, trans: &Transport{
					cfg:    TransportConfig{ElectionTimeout: time.Second, OnLeader: func() { notified.Add(1) }},
					filter: f.filter, disconnects: newDisconnects(), store: NewStore(StoreConfig{})}}
				node := *f.filter.node.Load()
				node.lostLeader = func(ctx context.Context, candidate raft.ServerID) []byte {
					if r.lostLeader(ctx, candidate) == nil {
						return nil
					}
					return []byte("n3") // as the follower's transport encodes it
				}
				f.filter.node.Store(&node)

				f.roundTrip(&raft.TimeoutNowRequest{RPCHeader: leaderHeader(1)})
				synctest.Wait()
				if !f.append(2, 1, 1, 1, 1) {
					t.Fatal("the entries of the term's leader were rejected")
				}
				if leader, _ := r.KnownLeader(); leader != "n3" {
					t.Fatalf("leader is %q, want n3", leader)
				}
				time.Sleep(3 * time.Hour) // virtual: until it has lost the election, and tries again
				if leader, _ := r.LeaderWithID(); leader == "" || r.State() != raft.Candidate {
					t.Fatalf("state %v, leader %q: raft seems fixed, so hasStaleLeader can be removed", r.State(), leader)
				}
				ctx, cancel := context.WithCancel(t.Context())
				var standing sync.WaitGroup
				standing.Go(func() { r.StandForElection(ctx, nil) })
				time.Sleep(2 * time.Second)
				if leader, _ := r.KnownLeader(); leader != "" || notified.Load() != 1 {
					t.Errorf("got leader %q after %d notifications, want none after 1", leader, notified.Load())
				}
				then(t, f, r)
				cancel()
				standing.Wait()
			})
		})
	}
}

// Raft starts its own campaign at the earliest possible time.
func TestSlowDiskDelaysRaftsCampaign(t *testing.T) {
	const timeout = time.Second
	const untilInterruption = 100 * time.Millisecond
	remainingWait := slowDiskTimeouts*timeout - raftTimeout(timeout)
	if remainingWait >= raftTimeout(timeout) {
		t.Fatalf("raft would abandon the campaign during a delay of %v", remainingWait)
	}
	for name, test := range map[string]struct {
		slow        bool
		interrupt   func(*follower, *Transport)
		wantAllowed bool
		wantDelay   time.Duration
	}{
		"fast disk": {wantAllowed: true},
		"slow disk": {slow: true, wantAllowed: true, wantDelay: remainingWait},
		"the leader returns": {slow: true, wantDelay: remainingWait,
			interrupt: func(f *follower, _ *Transport) { f.append(2, 1, 1, 1, 1) }},
		"the node shuts down": {slow: true, wantDelay: untilInterruption,
			interrupt: func(_ *follower, trans *Transport) { close(trans.backoff.ended) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t)
				trans := &Transport{cfg: TransportConfig{ElectionTimeout: timeout}, store: NewStore(StoreConfig{}), backoff: newBackoff()}
				trans.raft.Store(f.raft)
				trans.store.health.slow.Store(test.slow)
				if !f.append(2, 1, 1, 1, 1) {
					t.Fatal("the leader's entries were rejected")
				}
				time.Sleep(raftTimeout(timeout))

				if test.interrupt != nil {
					time.AfterFunc(untilInterruption, func() { test.interrupt(f, trans) })
				}
				began := time.Now()
				allowed := trans.delayCampaign()
				if delay := time.Since(began); allowed != test.wantAllowed || delay != test.wantDelay {
					t.Errorf("got %v after %v, want %v after %v", allowed, delay, test.wantAllowed, test.wantDelay)
				}
			})
		})
	}
}
