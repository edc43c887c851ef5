package consensus

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/testutil"
)

// newIdleRaft returns a raft without other members, whose log has the entries 1 to last. The test can send it
// requests through others.
func newIdleRaft(t *testing.T, last uint64) (r *raft.Raft, others *raft.InmemTransport) {
	t.Helper()
	conf := raft.DefaultConfig()
	conf.LocalID = "n1"
	conf.LogOutput = io.Discard
	_, trans := raft.NewInmemTransport("n1")
	_, others = raft.NewInmemTransportWithTimeout("n2", testutil.Timeout)
	others.Connect("n1", trans)
	store := raft.NewInmemStore()
	if err := store.StoreLogs(entriesFrom(1, last)); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(conf, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), trans)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	})
	return r, others
}

// silentStream connects to a member that reads everything and never responds.
type silentStream struct {
	pipeStream
	read *atomic.Int64 // bytes
}

func (s silentStream) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	here, there := net.Pipe()
	go func() { // until raft's transport closes its end
		defer there.Close()
		for b := make([]byte, 1000); ; {
			n, err := there.Read(b)
			if s.read.Add(int64(n)); err != nil {
				return
			}
		}
	}()
	return here, nil
}

// A node may be deposed while a request waits for a member to become reachable. The request must not be
// sent then.
func TestNothingIsSentForEndedTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, others := newIdleRaft(t, 3)
		here, there := net.Pipe()
		defer there.Close()
		var read atomic.Int64
		trans := newTransport(raft.NewNetworkTransport(silentStream{pipeStream{here, make(chan struct{})}, &read}, 0, time.Second, io.Discard), TransportConfig{ElectionTimeout: time.Minute / 2})
		trans.log = newAsyncLogStore(raft.NewInmemStore())
		trans.store = NewStore(StoreConfig{})
		trans.raft.Store(r)
		defer trans.log.close()
		defer trans.Close()
		defer trans.closePipelines()
		depose := func() {
			t.Helper()
			beat := &raft.AppendEntriesRequest{RPCHeader: leaderHeader(2), Term: r.CurrentTerm() + 1}
			if err := others.AppendEntries("n1", "n1", beat, new(raft.AppendEntriesResponse)); err != nil || r.CurrentTerm() != beat.Term {
				t.Fatalf("the node is in term %d, want %d: %v", r.CurrentTerm(), beat.Term, err)
			}
		}
		depose()
		pipe, err := trans.AppendEntriesPipeline("n2", "there:1")
		if err != nil {
			t.Fatal(err)
		}
		entries := func(term uint64) *raft.AppendEntriesRequest {
			return &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 1, PrevLogTerm: 1, Entries: entriesFrom(2, 2)}
		}
		for name, c := range map[string]struct {
			waits bool // whether it waits until the member can be reached
			send  func(term uint64) (notified uint64, err error)
		}{
			"entries": {true, func(term uint64) (uint64, error) {
				var response raft.AppendEntriesResponse
				err := trans.AppendEntries("n2", "there:1", entries(term), &response)
				return response.Term, err
			}},
			"a heartbeat": {false, func(term uint64) (uint64, error) {
				var response raft.AppendEntriesResponse
				err := trans.AppendEntries("n2", "there:1", &raft.AppendEntriesRequest{Term: term}, &response)
				return response.Term, err
			}},
			"a snapshot": {true, func(term uint64) (uint64, error) {
				var response raft.InstallSnapshotResponse
				err := trans.InstallSnapshot("n2", "there:1", &raft.InstallSnapshotRequest{Term: term, Size: 1}, &response, strings.NewReader("x"))
				return response.Term, err
			}},
			"entries in a pipeline": {false, func(term uint64) (uint64, error) {
				_, err := pipe.AppendEntries(entries(term), new(raft.AppendEntriesResponse))
				if errors.Is(err, errDeposed) {
					return r.CurrentTerm(), nil
				}
				return 0, err
			}},
		} {
			term := r.CurrentTerm()
			before := read.Load()
			notified, _ := c.send(term) // fails because the member never responds
			synctest.Wait()             // until the member has read it
			if notified != 0 || read.Load() == before {
				t.Errorf("%s in the current term: got term %d and %d bytes sent, want term 0 and some bytes", name, notified, read.Load()-before)
			}
			for range unreachableAfter {
				trans.backoff.failed("n2")
			}
			if !c.waits {
				depose()
			}
			before = read.Load()
			var sender sync.WaitGroup
			sender.Go(func() {
				if notified, err := c.send(term); notified != term+1 || err != nil {
					t.Errorf("%s of term %d: got term %d, %v, want the next term", name, term, notified, err)
				}
			})
			if synctest.Wait(); c.waits {
				depose()
			}
			trans.backoff.answered("n2")
			sender.Wait()
			synctest.Wait()
			if sent := read.Load() - before; sent != 0 || trans.backoff.unreachable["n2"] != nil {
				t.Errorf("%s of an ended term: %d bytes sent, unreachable = %v, want 0 and false", name, sent, trans.backoff.unreachable["n2"] != nil)
			}
		}
		if err := pipe.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A response that arrives after the term has ended is ignored, because a newer leader may have
// overwritten the member's entries.
func TestResponsesForEndedTermAreIgnored(t *testing.T) {
	t.Parallel()
	r, others := newIdleRaft(t, 3)
	listen := func() *raft.NetworkTransport {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		return raft.NewNetworkTransport(plainStream{lis}, 1, time.Minute, io.Discard)
	}
	member := listen()
	done := make(chan struct{})
	go func() { // until the test is over
		defer close(done)
		for {
			select {
			case rpc := <-member.Consumer():
				beat := &raft.AppendEntriesRequest{RPCHeader: leaderHeader(2), Term: r.CurrentTerm() + 1}
				rpc.Respond(&raft.AppendEntriesResponse{Term: beat.Term - 1, Success: true}, others.AppendEntries("n1", "n1", beat, new(raft.AppendEntriesResponse)))
			case <-t.Context().Done():
				return
			}
		}
	}()
	trans := newTransport(listen(), TransportConfig{ElectionTimeout: time.Minute / 2})
	trans.log = newAsyncLogStore(raft.NewInmemStore())
	trans.store = NewStore(StoreConfig{})
	trans.raft.Store(r)
	t.Cleanup(func() {
		trans.closePipelines()
		if err := errors.Join(trans.Close(), member.Close()); err != nil {
			t.Error(err)
		}
		trans.log.close()
		<-done
	})

	pipe, err := trans.AppendEntriesPipeline("n2", member.LocalAddr())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pipe.AppendEntries(&raft.AppendEntriesRequest{Term: r.CurrentTerm(), Entries: entriesFrom(1, 3)}, new(raft.AppendEntriesResponse)); err != nil {
		t.Fatal(err)
	}
	select {
	case <-pipe.Consumer():
		t.Error("raft received a response for an ended term")
	case <-pipe.(*pipeline).broken:
	}
	if err := pipe.Close(); err != nil {
		t.Error(err)
	}
	var response raft.AppendEntriesResponse
	err = trans.AppendEntries("n2", member.LocalAddr(), &raft.AppendEntriesRequest{Term: r.CurrentTerm(), Entries: entriesFrom(1, 3)}, &response)
	if err != nil || response.Success || response.Term != r.CurrentTerm() {
		t.Errorf("%+v, %v; the node is in term %d", response, err, r.CurrentTerm())
	}
	if trans.progress["n2"] != 0 {
		t.Errorf("the member's progress is %d, want 0", trans.progress["n2"])
	}
}

// A leader that runs an older version may send entries from a later term than its own. The response has
// that term, which deposes it.
func TestEntriesBeyondSenderTermAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		for name, req := range map[string]*raft.AppendEntriesRequest{
			"an entry":            {PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 2, Term: 1}, {Index: 3, Term: 4}}},
			"the one before them": {PrevLogEntry: 1, PrevLogTerm: 4, Entries: []*raft.Log{{Index: 2, Term: 4}}},
			"nothing new":         {PrevLogEntry: 1, PrevLogTerm: 4},
		} {
			req.RPCHeader = leaderHeader(2)
			req.Term = 2
			if response := f.roundTrip(req).(*raft.AppendEntriesResponse); response.Success || response.Term != 4 {
				t.Errorf("%s of term 4 from the leader of term 2: %+v", name, response)
			}
		}
		if last := f.raft.LastIndex(); last != 1 || f.raft.CurrentTerm() != 1 {
			t.Errorf("the log ends with entry %d, and the node is in term %d: want entry 1, term 1", last, f.raft.CurrentTerm())
		}
		if !f.append(4, 1, 1, 3, 3) {
			t.Error("the leader of term 4 is refused")
		}
	})
}
