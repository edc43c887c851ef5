package consensus

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A node that lost an election remains a candidate in raft, although it accepts the winner's entries.
func TestLoserOfAnElectionAcceptsATransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, inmem := raft.NewInmemTransport("n1")
		_, winner := raft.NewInmemTransport("n2")
		inmem.Connect("n2", winner)
		requests := make(chan raft.RPC)
		f := newRPCFilter(requests, filterConfig{})
		defer f.close()
		conf := raft.DefaultConfig()
		conf.LocalID = "n1"
		conf.LogOutput = io.Discard
		store := raft.NewInmemStore()
		snapshots := raft.NewInmemSnapshotStore()
		members := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}, {ID: "n2", Address: "n2"}}}
		if err := raft.BootstrapCluster(conf, store, store, snapshots, inmem, members); err != nil {
			t.Fatal(err)
		}
		r, err := raft.NewRaft(conf, &raft.MockFSM{}, store, store, snapshots, filteredTransport{inmem, f})
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := r.Shutdown().Error(); err != nil {
				t.Error(err)
			}
		}()
		f.node.Store(&runningRaft{Raft: r})
		send := func(command any) {
			requests <- raft.RPC{Command: command, RespChan: make(chan raft.RPCResponse, 1)}
			synctest.Wait()
		}
		vote := func(granted bool) {
			t.Helper()
			select {
			case rpc := <-winner.Consumer():
				rpc.Respond(&raft.RequestVoteResponse{Term: rpc.Command.(*raft.RequestVoteRequest).Term, Granted: granted}, nil)
			default:
				t.Fatal("the node did not start an election")
			}
			synctest.Wait()
		}
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("n2"), Addr: []byte("n2")}

		send(&raft.TimeoutNowRequest{RPCHeader: header})
		vote(false)
		term := r.CurrentTerm()
		send(&raft.TimeoutNowRequest{RPCHeader: header})
		if r.CurrentTerm() != term {
			t.Fatal("a duplicate request interrupted the election")
		}
		send(&raft.AppendEntriesRequest{RPCHeader: header, Term: term})
		if _, leader := r.LeaderWithID(); leader != "n2" || r.State() != raft.Candidate {
			t.Fatalf("the node is a %v with leader %q; if raft now makes it a follower, remove endLostCandidacy", r.State(), leader)
		}
		send(&raft.TimeoutNowRequest{RPCHeader: header})
		vote(true)
		if r.State() != raft.Leader {
			t.Errorf("the node is a %v, want the leader", r.State())
		}
		inmem.DisconnectAll()
		time.Sleep(time.Minute) // lets the requests in progress time out
	})
}

// Heartbeats that could change the node's state must go through raft's main loop. The others bypass it.
func TestStateChangingHeartbeatsUseMainLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, trans := raft.NewInmemTransport("n1")
		conf := raft.DefaultConfig()
		conf.LocalID = "n1"
		conf.LogOutput = io.Discard
		conf.HeartbeatTimeout = 50 * time.Millisecond
		conf.ElectionTimeout = 50 * time.Millisecond
		conf.LeaderLeaseTimeout = 50 * time.Millisecond
		store := raft.NewInmemStore()
		members := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}}}
		if err := raft.BootstrapCluster(conf, store, store, raft.NewInmemSnapshotStore(), trans, members); err != nil {
			t.Fatal(err)
		}
		stable := &stableStore{StableStore: store}
		r, err := raft.NewRaft(conf, &raft.MockFSM{}, store, stable, raft.NewInmemSnapshotStore(), trans)
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := r.Shutdown().Error(); err != nil {
				t.Error(err)
			}
		}()
		if !<-r.LeaderCh() {
			t.Fatal("the node did not become leader")
		}

		requests := make(chan raft.RPC)
		h := newRPCFilter(requests, filterConfig{})
		defer h.close()
		beat := func(term uint64) raft.RPC { return raft.RPC{Command: &raft.AppendEntriesRequest{Term: term}} }
		term := r.CurrentTerm()
		atOnce := func(rpc raft.RPC) (handled bool) {
			if notified := h.handleHeartbeat(rpc, func(raft.RPC) { handled = true }); notified != handled {
				t.Errorf("handled = %v, but handleHeartbeat returned %v", handled, notified)
			}
			return handled
		}
		if atOnce(beat(term)) {
			t.Error("a heartbeat took the fast path before raft was running")
		}
		h.node.Store(&runningRaft{Raft: r, stable: stable})
		for name, c := range map[string]struct {
			rpc    raft.RPC
			atOnce bool
		}{
			"of an older term, which is refused": {beat(term - 1), true},
			"to a leader of its own term":        {beat(term), false},
			"of a newer term":                    {beat(term + 1), false},
			"no heartbeat at all":                {raft.RPC{Command: &raft.RequestVoteRequest{Term: term}}, false},
		} {
			if got := atOnce(c.rpc); got != c.atOnce {
				t.Errorf("%s: handled at once %v, want %v", name, got, c.atOnce)
			}
		}

		go func() { requests <- beat(1) }()
		go h.queue(beat(2))
		seen := map[uint64]bool{}
		for range 2 {
			seen[(<-h.toRaft).Command.(*raft.AppendEntriesRequest).Term] = true
		}
		if !seen[1] || !seen[2] {
			t.Errorf("the main loop gets the heartbeats of terms %v, want 1 and 2", seen)
		}
	})
}

// The follower has applied and compacted entries 1 to 5. Its log holds entries 6 and 7 of term 1, which are not committed.
func TestFollowerSkipsCompactedEntries(t *testing.T) {
	const applied = "2.1 3.1 4.1 5.1"
	for name, c := range map[string]struct {
		prev      uint64
		terms     []uint64 // of the entries after prev
		wantState string
		wantLast  uint64
	}{
		"wholly skipped":       {2, []uint64{1, 1, 1}, applied, 7},
		"partly skipped":       {2, []uint64{1, 1, 1, 1}, applied + " 6.1", 7},
		"new entry after them": {3, []uint64{1, 1, 1, 1, 2}, applied + " 6.1 7.1 8.2", 8},
		"conflict after them":  {3, []uint64{1, 1, 2}, applied + " 6.2", 6},
		"from the first entry": {0, []uint64{1, 1, 1, 1, 1, 1}, applied + " 6.1", 7},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t)
				if !f.append(1, 1, 1, 7, 5) {
					t.Fatal("entries were rejected")
				}
				f.awaitState(applied)
				if err := f.log.DeleteRange(1, 5); err != nil {
					t.Fatal(err)
				}

				req := &raft.AppendEntriesRequest{RPCHeader: leaderHeader(2), Term: 2, PrevLogEntry: c.prev,
					PrevLogTerm: min(c.prev, 1), LeaderCommitIndex: 100}
				for i, term := range c.terms {
					index := c.prev + 1 + uint64(i)
					req.Entries = append(req.Entries, &raft.Log{Index: index, Term: term, Data: word(index, term)})
				}
				if !f.roundTrip(req).(*raft.AppendEntriesResponse).Success {
					t.Fatal("the repeated entries were rejected")
				}
				f.awaitState(c.wantState)
				if last := f.raft.LastIndex(); last != c.wantLast {
					t.Errorf("LastIndex = %d, want %d", last, c.wantLast)
				}
			})
		})
	}
}

func TestFollowerRejectsEntriesAfterGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if newFollower(t).append(1, 3, 1, 5, 5) {
			t.Error("the follower acknowledged entries 4 and 5 without having 2 and 3")
		}
	})
}
