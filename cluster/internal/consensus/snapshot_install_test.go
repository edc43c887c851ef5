package consensus

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// wordMachine is a state machine that keeps the data of all entries as words.
type wordMachine struct {
	ownSnapshots *ownSnapshots
	snapshot     raft.FSMSnapshot // what Snapshot returns
	// restoring, unless nil, is called before a snapshot replaces the state. Raft's main loop waits for it.
	restoring func()

	mu      sync.Mutex
	applied []string
}

func (w *wordMachine) Apply(e *raft.Log) any {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.applied = append(w.applied, string(e.Data))
	return nil
}

func (w *wordMachine) Snapshot() (raft.FSMSnapshot, error) { return w.ownSnapshots.begin(w.snapshot) }

func (w *wordMachine) Restore(r io.ReadCloser) error {
	text, err := io.ReadAll(r)
	if w.restoring != nil {
		w.restoring()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.applied = strings.Fields(string(text))
	return err
}

func (w *wordMachine) text() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Join(w.applied, " ")
}

// filteredTransport is a transport whose requests come through an rpcFilter.
type filteredTransport struct {
	*raft.InmemTransport
	filter *rpcFilter
}

func (t filteredTransport) Consumer() <-chan raft.RPC { return t.filter.toRaft }

// follower is a raft instance that never campaigns by itself. The test acts as the other nodes.
type follower struct {
	t        *testing.T
	requests chan raft.RPC
	filter   *rpcFilter
	raft     *raft.Raft
	log      *asyncLogStore
	machine  *wordMachine
}

// newFollower must be called in a synctest bubble, which also detects leaked goroutines.
func newFollower(t *testing.T) *follower {
	f := &follower{t: t, requests: make(chan raft.RPC), machine: &wordMachine{}}
	conf := raft.DefaultConfig()
	conf.LocalID = "n1"
	conf.LogOutput = io.Discard
	conf.HeartbeatTimeout = time.Hour
	conf.ElectionTimeout = time.Hour
	conf.LeaderLeaseTimeout = time.Hour
	in := newRPCFilter(f.requests, filterConfig{fail: func(err error) { t.Errorf("the node failed: %v", err) }})
	f.machine.ownSnapshots = &in.ownSnapshots
	f.filter = in
	_, inner := raft.NewInmemTransport("n1")
	trans := filteredTransport{inner, in}
	store := raft.NewInmemStore()
	snapshots := &snapshotStore{SnapshotStore: raft.NewInmemSnapshotStore(), trans: trans}
	f.log = newAsyncLogStore(store)
	members := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}, {ID: "n2", Address: "n2"}, {ID: "n3", Address: "n3"}}}
	err := raft.BootstrapCluster(conf, f.log, store, snapshots, trans, members) // entry 1, of term 1
	if err != nil {
		t.Fatal(err)
	}
	stable := &stableStore{StableStore: store}
	if f.raft, err = raft.NewRaft(conf, f.machine, f.log, stable, snapshots, trans); err != nil {
		t.Fatal(err)
	}
	in.node.Store(&runningRaft{Raft: f.raft, log: f.log, stable: stable, snapshots: snapshots})
	f.log.attach(f.raft)
	t.Cleanup(func() {
		if err := f.raft.Shutdown().Error(); err != nil {
			t.Error(err)
		}
		in.close()
		f.log.close()
	})
	return f
}

// roundTrip delivers a request as if it came from the network, and returns the response.
func (f *follower) roundTrip(command any) any {
	f.t.Helper()
	return f.send(command, nil)
}

// send is like roundTrip for a request that is followed by data, such as a snapshot.
func (f *follower) send(command any, data io.Reader) any {
	f.t.Helper()
	response := make(chan raft.RPCResponse, 1)
	f.requests <- raft.RPC{Command: command, Reader: data, RespChan: response}
	select {
	case a := <-response:
		if a.Error != nil {
			f.t.Fatal(a.Error)
		}
		return a.Response
	case <-time.After(10 * time.Second):
		f.t.Fatal("no response")
		return nil
	}
}

// leaderHeader returns the header of the leader's requests in a term. n2 leads the odd terms, n3 the others.
func leaderHeader(term uint64) raft.RPCHeader {
	id := fmt.Sprintf("n%d", 3-term%2)
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(id)}
}

// append sends the entries from prev+1 to last, as the leader of a term. prev is the entry that the follower should
// have before them.
func (f *follower) append(term, prev, prevTerm, last, commit uint64) bool {
	f.t.Helper()
	req := &raft.AppendEntriesRequest{RPCHeader: leaderHeader(term), Term: term, PrevLogEntry: prev, PrevLogTerm: prevTerm, LeaderCommitIndex: commit}
	for i := prev + 1; i <= last; i++ {
		req.Entries = append(req.Entries, &raft.Log{Index: i, Term: term, Data: word(i, term)})
	}
	return f.roundTrip(req).(*raft.AppendEntriesResponse).Success
}

func word(index, term uint64) []byte { return fmt.Appendf(nil, "%d.%d", index, term) }

// snapshot sends a snapshot.
func (f *follower) snapshot(term, index, indexTerm uint64, text string) bool {
	f.t.Helper()
	return f.send(snapshotOf(term, index, indexTerm, text), strings.NewReader(text)).(*raft.InstallSnapshotResponse).Success
}

func snapshotOf(term, index, indexTerm uint64, text string) *raft.InstallSnapshotRequest {
	c := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}, {ID: "n2", Address: "n2"}, {ID: "n3", Address: "n3"}}}
	return &raft.InstallSnapshotRequest{RPCHeader: leaderHeader(term), SnapshotVersion: 1, Term: term, LastLogIndex: index, LastLogTerm: indexTerm,
		Configuration: raft.EncodeConfiguration(c), ConfigurationIndex: 1, Size: int64(len(text))}
}

// hasEntries reports whether the follower's log has these entries, all from one term.
func (f *follower) hasEntries(from, to, term uint64) bool {
	f.t.Helper()
	for i := from; i <= to; i++ {
		var e raft.Log
		if f.log.GetLog(i, &e) != nil || e.Term != term {
			return false
		}
	}
	return true
}

// awaitState waits until raft is idle and checks that the state is text.
func (f *follower) awaitState(text string) {
	f.t.Helper()
	synctest.Wait()
	if got := f.machine.text(); got != text {
		f.t.Fatalf("state is %q, want %q", got, text)
	}
}

// A follower keeps the entries that it has acknowledged, even if a snapshot comes late, comes twice, or ends before
// its log does: the leader counts on these entries. After that it still accepts new ones.
func TestRedundantSnapshotKeepsLog(t *testing.T) {
	for name, committed := range map[string]uint64{"committed": 5, "not yet known to be committed": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t)
				if !f.append(1, 1, 1, 5, committed) {
					t.Fatal("entries were rejected")
				}
				for range 2 {
					if !f.snapshot(1, 3, 1, "2.1 3.1") {
						t.Fatal("the snapshot was rejected")
					}
				}
				if !f.hasEntries(2, 5, 1) {
					t.Fatal("acknowledged entries were lost")
				}
				if !f.append(1, 5, 1, 6, 6) {
					t.Fatal("the next entry was rejected")
				}
				f.awaitState("2.1 3.1 4.1 5.1 6.1")
			})
		})
	}
}

// If a snapshot conflicts with the log, it replaces the whole log, also the entries after it. Raft must then know
// that these are gone.
func TestConflictingSnapshotTruncatesLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		if !f.append(1, 1, 1, 9, 2) {
			t.Fatal("entries were rejected")
		}
		if !f.snapshot(2, 4, 2, "2.1 3.2 4.2") {
			t.Fatal("the snapshot was rejected")
		}
		f.awaitState("2.1 3.2 4.2")
		if last := f.raft.LastIndex(); last != 4 {
			t.Errorf("LastIndex = %d, want 4", last)
		}
		if f.hasEntries(4, 4, 0) || f.hasEntries(4, 4, 2) {
			t.Error("the snapshot's last entry was written to the log")
		}
		if !f.append(2, 4, 2, 6, 6) {
			t.Fatal("the entry after the snapshot was rejected")
		}
		f.awaitState("2.1 3.2 4.2 5.2 6.2")
		if !f.hasEntries(5, 6, 2) || f.hasEntries(7, 7, 1) {
			t.Error("the log differs from the leader's")
		}
	})
}

// A snapshot that goes further than the log is installed, but not if it comes from a leader of an earlier term.
func TestSnapshotAheadOfLogIsInstalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		if !f.append(2, 1, 1, 3, 3) {
			t.Fatal("entries were rejected")
		}
		if f.snapshot(1, 9, 1, "old") {
			t.Error("a leader of an older term installs a snapshot")
		}
		if !f.snapshot(2, 7, 2, "2.2 7.2") {
			t.Fatal("the snapshot was rejected")
		}
		if f.snapshot(1, 5, 1, "old") {
			t.Error("a snapshot from an older term was acknowledged")
		}
		if !f.append(2, 7, 2, 8, 8) {
			t.Fatal("the entry after the snapshot was rejected")
		}
		for _, late := range []uint64{7, 5} { // snapshots that the leader had sent before
			if !f.snapshot(2, late, 2, "back") {
				t.Fatal("a snapshot that comes late is refused")
			}
		}
		if !f.hasEntries(8, 8, 2) || !f.append(2, 8, 2, 9, 9) {
			t.Fatal("acknowledged entries were lost")
		}
		f.awaitState("2.2 7.2 8.2 9.2")
	})
}

// A follower has uncommitted entries, and a new leader has committed different ones at the same
// indexes. The leader sends its commit index before those entries. The follower must not apply its own.
func TestUncommittedEntryIsNotApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		if !f.append(1, 1, 1, 3, 1) {
			t.Fatal("entries were rejected")
		}
		if !f.append(2, 1, 1, 1, 3) { // no entries yet, but a commit index of 3, which refers to the new leader's log
			t.Fatal("a request without entries is refused")
		}
		if !f.append(2, 1, 1, 3, 3) {
			t.Fatal("the entries that were committed are refused")
		}
		f.awaitState("2.2 3.2")
	})
}

// The first entry after a snapshot may conflict with that of the next leader. It must be replaced, although the entry
// before it is no longer in the log.
func TestConflictRightAfterASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		if !f.snapshot(1, 4, 1, "2.1 4.1") || !f.append(1, 4, 1, 6, 4) {
			t.Fatal("the snapshot, or what follows it, is refused")
		}
		if !f.append(2, 4, 1, 5, 5) {
			t.Fatal("the next leader's entry is refused")
		}
		f.awaitState("2.1 4.1 5.2")
	})
}

// slowSnapshot is a snapshot whose writing hangs until resume is closed.
type slowSnapshot struct{ begun, resume chan struct{} }

func (s slowSnapshot) Persist(sink raft.SnapshotSink) error {
	close(s.begun)
	<-s.resume
	if _, err := sink.Write([]byte("2.1")); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (slowSnapshot) Release() {}

// The leader sends a snapshot while the node takes one of its own, older state. After that the node must not vote as
// if it had only the entries of the older one.
func TestOwnSnapshotDuringInstallation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		if !f.append(1, 1, 1, 3, 3) {
			t.Fatal("entries were rejected")
		}
		f.awaitState("2.1 3.1")
		own := slowSnapshot{make(chan struct{}), make(chan struct{})}
		f.machine.snapshot = own
		taken := f.raft.Snapshot()
		<-own.begun
		installed := make(chan bool)
		go func() { installed <- f.snapshot(1, 9, 1, "9.1") }()
		select {
		case <-installed:
			t.Error("a snapshot is installed while another is being taken")
		case <-f.machine.ownSnapshots.current.canceled:
		}
		close(own.resume)
		if !<-installed {
			t.Fatal("the snapshot was rejected")
		}
		if err := taken.Error(); err == nil {
			t.Error("the older snapshot was not canceled")
		}
		f.awaitState("9.1")
		if last := f.raft.LastIndex(); last != 9 {
			t.Errorf("LastIndex = %d, want 9", last)
		}
		vote := &raft.RequestVoteRequest{RPCHeader: leaderHeader(2), Term: 2, LastLogIndex: 5, LastLogTerm: 1, LeadershipTransfer: true}
		if f.roundTrip(vote).(*raft.RequestVoteResponse).Granted {
			t.Error("the node voted for a candidate that lacks acknowledged entries")
		}
		f.machine.snapshot = slowSnapshot{make(chan struct{}), own.resume}
		if err := f.raft.Snapshot().Error(); err != nil {
			t.Errorf("next local snapshot: %v", err)
		}
	})
}

// A new leader's first request may arrive while the old leader's snapshot replaces the log. That must
// not stop the node.
func TestNewLeaderDuringInstallation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		if !f.append(1, 1, 1, 9, 2) {
			t.Fatal("entries were rejected")
		}
		var heard sync.WaitGroup
		f.machine.restoring = func() {
			heard.Go(func() {
				f.filter.roundTrip(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: leaderHeader(3), Term: 3}})
			})
			synctest.Wait() // until the request waits for raft's main loop
		}
		installed := f.snapshot(2, 4, 2, "2.1 3.2 4.2")
		heard.Wait()
		if !installed {
			t.Fatal("the snapshot was rejected")
		}
		if last, term := f.raft.LastIndex(), f.raft.CurrentTerm(); last != 4 || term != 3 {
			t.Errorf("the log ends with entry %d, in term %d", last, term)
		}
	})
}
