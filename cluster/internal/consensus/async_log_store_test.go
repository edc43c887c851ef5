package consensus

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// slowLog is a log whose writes take a second, or fail with err.
type slowLog struct {
	*raft.InmemStore
	err error
}

func (s *slowLog) StoreLogs(entries []*raft.Log) error {
	time.Sleep(time.Second) // virtual time
	if s.err != nil {
		return s.err
	}
	return s.InmemStore.StoreLogs(entries)
}

func entriesFrom(first, n uint64) (all []*raft.Log) {
	for i := range n {
		all = append(all, &raft.Log{Index: first + i, Term: 1})
	}
	return all
}

var threeMembers = []raft.Server{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}}

// newLeaderLog returns the log of a leader, n1, with two followers.
func newLeaderLog(inner raft.LogStore) *asyncLogStore {
	l := newAsyncLogStore(inner)
	later := func([]*raft.Log) []raft.Server { return threeMembers }
	l.membersIfDeferrable.Store(&later)
	return l
}

func took(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}

func TestLeaderDefersWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := &slowLog{InmemStore: raft.NewInmemStore()}
		l := newLeaderLog(inner)
		defer l.close()
		if d := took(func() {
			if err := errors.Join(l.StoreLogs(entriesFrom(1, 2)), l.StoreLog(entriesFrom(3, 1)[0])); err != nil {
				t.Error(err)
			}
		}); d != 0 {
			t.Errorf("StoreLogs took %v, want 0", d)
		}
		var e raft.Log
		if err := l.GetLog(3, &e); err != nil || e.Index != 3 {
			t.Errorf("entry 3 is %v, %v", e.Index, err)
		}
		if last, err := l.LastIndex(); last != 3 || err != nil {
			t.Errorf("the last entry is %d, %v", last, err)
		}
		if err := l.GetLog(4, &e); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("entry 4: %v", err)
		}
		for _, index := range []uint64{2, 3} {
			if !l.await("n2", 1, index) {
				t.Errorf("entry %d was not written", index)
			}
			if err := inner.GetLog(index, &e); err != nil {
				t.Errorf("entry %d is not on disk: %v", index, err)
			}
		}
		if err := l.GetLog(1, &e); err != nil || e.Index != 1 {
			t.Errorf("entry 1 is %v, %v", e.Index, err)
		}
	})
}

// These calls wait until all entries that were stored before are on disk.
func TestFlushWaitsForTheDisk(t *testing.T) {
	for name, do := range map[string]func(*asyncLogStore) error{
		"flush": (*asyncLogStore).flush,
		"cut":   func(l *asyncLogStore) error { return l.DeleteRange(1, 1) },
		"write": func(l *asyncLogStore) error {
			l.membersIfDeferrable.Store(nil)
			return l.StoreLogs(entriesFrom(3, 1))
		},
		"first": func(l *asyncLogStore) error {
			if first, err := l.FirstIndex(); first != 1 || err != nil {
				return errors.Join(errors.New("wrong first index"), err)
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				inner := &slowLog{InmemStore: raft.NewInmemStore()}
				l := newLeaderLog(inner)
				defer l.close()
				if err := errors.Join(l.StoreLogs(entriesFrom(1, 2)), do(l)); err != nil {
					t.Error(err)
				}
				var e raft.Log
				if err := inner.GetLog(2, &e); err != nil {
					t.Errorf("a pending entry was not flushed: %v", err)
				}
			})
		})
	}
}

// After a write has failed nothing more is written, and no entry is acknowledged. Entries that were written before
// can still be read: raft panics if it cannot read a committed entry.
func TestNothingIsWrittenAfterAFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("broken")
		inner := &slowLog{InmemStore: raft.NewInmemStore()}
		l := newLeaderLog(inner)
		defer l.close()
		if err := errors.Join(l.StoreLogs(entriesFrom(1, 1)), l.flush()); err != nil {
			t.Error(err)
		}
		inner.err = broken
		if err := l.StoreLogs(entriesFrom(2, 1)); err != nil {
			t.Error(err)
		}
		if l.await("n2", 1, 2) {
			t.Error("await returned true after a failed write")
		}
		inner.err = nil
		var e raft.Log
		if err := l.GetLog(1, &e); err != nil {
			t.Errorf("an earlier entry is unreadable: %v", err)
		}
		for name, err := range map[string]error{
			"StoreLogs": l.StoreLogs(entriesFrom(3, 1)), "GetLog": l.GetLog(2, &e), "flush": l.flush(), "DeleteRange": l.DeleteRange(1, 1),
		} {
			if !errors.Is(err, broken) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// abortAwaits unblocks await, and close still writes all stored entries.
func TestAbortAwaitsUnblocksAwait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := &slowLog{InmemStore: raft.NewInmemStore()}
		l := newLeaderLog(inner)
		if err := l.StoreLogs(entriesFrom(1, 1)); err != nil {
			t.Error(err)
		}
		time.AfterFunc(time.Millisecond, l.abortAwaits)
		if d := took(func() {
			if l.await("n2", 1, 1) {
				t.Error("await returned true for an unwritten entry")
			}
		}); d != time.Millisecond {
			t.Errorf("the wait ended after %v", d)
		}
		l.close()
		if last, err := inner.LastIndex(); last != 1 || err != nil {
			t.Errorf("the last entry on disk is %d, %v", last, err)
		}
		if err := l.StoreLogs(entriesFrom(2, 1)); !errors.Is(err, errLogClosed) {
			t.Errorf("a closed log: %v", err)
		}
	})
}

// A leader's write fails, and another node is elected before the old leader shuts down. The old leader
// must not follow the new one, because its log appears to have entries that were never written.
func TestDeposedLeaderWithFailedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conf := raft.DefaultConfig()
		conf.LocalID = "n1"
		conf.LogOutput = io.Discard
		inner := &slowLog{InmemStore: raft.NewInmemStore()}
		snapshots := raft.NewInmemSnapshotStore()
		l := newAsyncLogStore(inner)
		defer l.close()
		_, trans := raft.NewInmemTransport("n1")
		_, other := raft.NewInmemTransport("n2")
		trans.Connect("n2", other)
		other.Connect("n1", trans)
		members := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}, {ID: "n2", Address: "n2"}}}
		if err := raft.BootstrapCluster(conf, l, inner, snapshots, trans, members); err != nil {
			t.Fatal(err)
		}
		r, err := raft.NewRaft(conf, &raft.MockFSM{}, l, inner, snapshots, trans)
		if err != nil {
			t.Fatal(err)
		}
		l.attach(r)
		defer func() {
			l.abortAwaits()
			if err := r.Shutdown().Error(); err != nil {
				t.Error(err)
			}
		}()
		go func() { // n2 votes, and acknowledges nothing
			for rpc := range other.Consumer() {
				switch req := rpc.Command.(type) {
				case *raft.RequestPreVoteRequest:
					rpc.Respond(&raft.RequestPreVoteResponse{Term: req.Term, Granted: true}, nil)
				case *raft.RequestVoteRequest:
					inner.err = errors.New("broken")
					rpc.Respond(&raft.RequestVoteResponse{Term: req.Term, Granted: true}, nil)
				default:
					return
				}
			}
		}()
		if !<-r.LeaderCh() {
			t.Fatal("the node did not become leader")
		}
		synctest.Wait()
		if l.await("n2", 1, 2) {
			t.Fatal("the first entry of the term was written, want a failed write")
		}
		next := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("n2"), Addr: []byte("n2")},
			Term: r.CurrentTerm() + 1, PrevLogEntry: 2, PrevLogTerm: r.CurrentTerm(), LeaderCommitIndex: 2}
		var response raft.AppendEntriesResponse
		if err := other.AppendEntries("n1", "n1", next, &response); err == nil && response.Success {
			t.Error("the node acknowledged an entry that it never wrote")
		}
	})
}
