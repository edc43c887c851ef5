package consensus

import (
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/testutil"
)

// recordingStore is a stable store that remembers its content after each write.
type recordingStore struct {
	current map[string]string
	history []map[string]string
}

func (d *recordingStore) Set(key, value []byte) error {
	d.current[string(key)] = string(value)
	d.history = append(d.history, maps.Clone(d.current))
	return nil
}

func (d *recordingStore) Get(key []byte) ([]byte, error) {
	value, ok := d.current[string(key)]
	if !ok {
		return nil, errors.New(KeyNotFound)
	}
	return []byte(value), nil
}

func (d *recordingStore) SetUint64(key []byte, value uint64) error {
	return d.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (d *recordingStore) GetUint64(key []byte) (uint64, error) {
	value, err := d.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}

// The test simulates a crash after each write of a vote. After the restart, the node must not attribute
// the new term to its previous candidate, whose log is incomplete.
func TestInterruptedVote(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := raft.NewInmemStore()
		members := raft.Configuration{}
		for _, id := range []string{"n1", "n2", "n3"} {
			members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
		}
		conf := raft.DefaultConfig()
		conf.LocalID = "n1"
		conf.LogOutput = io.Discard
		// It never stands for election itself.
		conf.HeartbeatTimeout = time.Hour
		conf.ElectionTimeout = time.Hour

		// votesFor starts the node with this disk, and reports whether it votes for a candidate.
		votesFor := func(disk *recordingStore, candidate string, term, lastEntry uint64) bool {
			_, trans := raft.NewInmemTransport("n1")
			r, err := raft.NewRaft(conf, &raft.MockFSM{}, log, &stableStore{StableStore: disk}, raft.NewInmemSnapshotStore(), trans)
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				if err := r.Shutdown().Error(); err != nil {
					t.Error(err)
				}
			}()
			_, from := raft.NewInmemTransport(raft.ServerAddress(candidate))
			from.Connect("n1", trans)
			req := &raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(candidate), Addr: []byte(candidate)},
				Term: term, LastLogIndex: lastEntry, LastLogTerm: min(lastEntry, 1)}
			var response raft.RequestVoteResponse
			if err := from.RequestVote("n1", "n1", req, &response); err != nil {
				t.Fatal(err)
			}
			return response.Granted
		}

		disk := &recordingStore{current: map[string]string{}}
		_, trans := raft.NewInmemTransport("n1")
		if err := raft.BootstrapCluster(conf, log, disk, raft.NewInmemSnapshotStore(), trans, members); err != nil {
			t.Fatal(err)
		}
		if !votesFor(disk, "n2", 2, 1) {
			t.Fatal("no vote for n2")
		}
		disk.history = nil
		if !votesFor(disk, "n3", 3, 1) {
			t.Fatal("no vote for n3")
		}
		for i, now := range disk.history {
			if votesFor(&recordingStore{current: maps.Clone(now)}, "n2", 3, 0) {
				t.Errorf("after write %d of %d, the node voted for n2, which lacks an entry", i+1, len(disk.history))
			}
		}
		if !votesFor(disk, "n3", 3, 1) || votesFor(disk, "n2", 3, 1) {
			t.Error("the completed vote was not persisted")
		}
	})
}

// Whichever part of a vote raft writes first, the disk must get the same writes.
func TestVoteIsWrittenInEitherOrder(t *testing.T) {
	t.Parallel()
	state := func(candidate string, term uint64) map[string]string {
		return map[string]string{voteCandidateKey: candidate, voteTermKey: string(binary.BigEndian.AppendUint64(nil, term))}
	}
	want := []map[string]string{state("n2", 1), state("n2", 2), state("n3", 2), state("n3", 3)}
	for _, termFirst := range []bool{true, false} {
		disk := &recordingStore{current: state("n1", 1)}
		store := &stableStore{StableStore: disk}
		for i, candidate := range []string{"n2", "n3"} {
			writes := []func() error{
				func() error { return store.Set([]byte(voteCandidateKey), []byte(candidate)) },
				func() error { return store.SetUint64([]byte(voteTermKey), uint64(2+i)) },
			}
			if termFirst {
				slices.Reverse(writes)
			}
			for _, write := range writes {
				testutil.Must(t, write())
			}
		}
		if !slices.EqualFunc(disk.history, want, maps.Equal) {
			t.Errorf("term first: %v: the disk went through %q, want %q", termFirst, disk.history, want)
		}
	}
}

// termObserver is a stable store that calls begins with each term before that is written.
type termObserver struct {
	raft.StableStore
	begins func(term uint64)
}

func (s termObserver) SetUint64(key []byte, value uint64) error {
	if string(key) == CurrentTermKey {
		s.begins(value)
	}
	return s.StableStore.SetUint64(key, value)
}

// heartbeatTransport is a transport that keeps raft's handler of heartbeats, for the test to call.
type heartbeatTransport struct {
	*raft.InmemTransport
	handle func(raft.RPC)
}

func (t *heartbeatTransport) SetHeartbeatHandler(handle func(raft.RPC)) { t.handle = handle }

// A follower starts an election while a connection's goroutine is handling a heartbeat from its leader.
// The node must not return to the old term.
func TestTermChangeDuringHeartbeat(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	conf := raft.DefaultConfig()
	conf.LocalID = "n1"
	conf.LogOutput = io.Discard
	conf.PreVoteDisabled = true
	conf.HeartbeatTimeout = time.Hour
	conf.ElectionTimeout = time.Hour
	conf.LeaderLeaseTimeout = 10 * time.Millisecond
	log := raft.NewInmemStore()
	snapshots := raft.NewInmemSnapshotStore()
	_, inner := raft.NewInmemTransport("n1")
	trans := &heartbeatTransport{InmemTransport: inner}
	if err := raft.BootstrapCluster(conf, log, log, snapshots, trans, raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}}}); err != nil {
		t.Fatal(err)
	}

	written := make(chan uint64, 100)
	stable := &stableStore{StableStore: termObserver{log, func(term uint64) { written <- term }}}
	candidate := make(chan struct{})
	follower := make(chan struct{})
	var stood, fell sync.Once
	r, err := raft.NewRaft(conf, &raft.MockFSM{}, log, termObserver{stable, func(term uint64) {
		if term > 1 {
			stood.Do(func() { close(candidate); <-follower })
		}
	}}, snapshots, trans)
	if err != nil {
		t.Fatal(err)
	}
	// Raft calls observer filters synchronously, in the goroutine that changes its state.
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if o.Data == raft.Follower { // the heartbeat has made the candidate a follower again
			fell.Do(func() {
				close(follower)
				for range 10 { // give the next term a chance to begin; it should be blocked by the heartbeat
					if r.CurrentTerm() > 1 {
						return
					}
					<-time.After(10 * time.Millisecond)
				}
			})
		}
		return false
	}))

	in := newRPCFilter(nil, filterConfig{})
	defer in.close()
	in.node.Store(&runningRaft{Raft: r, stable: stable})
	beat := raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("n2"), Addr: []byte("n2")}, Term: 1}, RespChan: make(chan raft.RPCResponse, 1)}
	if !in.handleHeartbeat(beat, func(rpc raft.RPC) {
		// Shorten the timeouts, so that the election starts exactly now. The test runs in real time
		// because synctest cannot advance the clock while raft is blocked on a mutex.
		short := r.ReloadableConfig()
		short.HeartbeatTimeout = conf.LeaderLeaseTimeout
		short.ElectionTimeout = conf.LeaderLeaseTimeout
		if err := r.ReloadConfig(short); err != nil {
			t.Fatal(err)
		}
		testutil.Receive(t, "the election", candidate)
		trans.handle(rpc)
	}) {
		t.Fatal("a heartbeat to a follower waits for the main loop")
	}
	if !<-r.LeaderCh() {
		t.Error("the node did not become leader")
	}
	if err := r.Shutdown().Error(); err != nil {
		t.Error(err)
	}
	close(written)
	last := uint64(1)
	for term := range written {
		if term < last {
			t.Errorf("term %d comes after term %d", term, last)
		}
		last = term
	}
}
