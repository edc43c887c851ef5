package consensus

import (
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/testutil"
)

// Each case reports whether raft still has a bug, when it runs without this package's wrappers.
func TestRaftNeedsWorkarounds(t *testing.T) {
	for _, c := range []struct {
		bug, workaround string
		present         func(*plainRaft) bool
	}{
		{"commits entries that were not sent", "amendAppend", commitsUnsentEntries},
		{"rejects a conflict after a snapshot", "amendAppend", rejectsConflictAfterSnapshot},
		{"rejects compacted entries", "amendAppend", rejectsCompactedEntries},
		{"installs a late snapshot", "snapshot_install.go", installsLateSnapshot},
		{"trusts its own older snapshot", "ownSnapshots", trustsOlderSnapshot},
		{"keeps an unreadable snapshot", "snapshotRepair", keepsUnreadableSnapshot},
		{"keeps a truncated last index", "Store", keepsTruncatedIndex},
		{"leads with a hung disk", "Store", leadsWithHungDisk},
		{"writes the term of a vote first", "stableStore", writesVoteTermFirst},
		{"denies an unknown candidate", "idForVote", deniesUnknownCandidate},
		{"campaigns after its removal", "Transport.isVoter", campaignsAfterRemoval},
		{"changes its term outside the main loop", "handleHeartbeat", changesTermOutsideMainLoop},
		{"rejects entries during a hung transfer", "transfer", rejectsEntriesDuringHungTransfer},
		{"keeps a blocked pipeline", "the pipeline's timeout", keepsBlockedPipeline},
		{"confirms a leader with earlier responses", "confirm.go", confirmsWithEarlierResponse},
	} {
		t.Run(c.bug, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if !c.present(newPlainRaft(t)) {
					t.Errorf("raft seems fixed: check whether %s is still needed", c.workaround)
				}
			})
		})
	}
}

func commitsUnsentEntries(r *plainRaft) bool {
	r.append(1, 1, 1, 3, 1)
	r.append(2, 1, 1, 1, 3)
	synctest.Wait()
	return r.machine.text() == "2.1 3.1"
}

func rejectsConflictAfterSnapshot(r *plainRaft) bool {
	return r.snapshot(1, 4, 1, "4.1") && r.append(1, 4, 1, 6, 4) && !r.append(2, 4, 1, 5, 5)
}

func rejectsCompactedEntries(r *plainRaft) bool {
	return r.snapshot(1, 4, 1, "4.1") && r.append(1, 4, 1, 6, 4) && !r.append(1, 2, 1, 6, 4)
}

func installsLateSnapshot(r *plainRaft) bool {
	r.append(1, 1, 1, 5, 5)
	r.awaitState("2.1 3.1 4.1 5.1")
	r.snapshot(1, 3, 1, "2.1 3.1")
	return r.machine.text() == "2.1 3.1"
}

func trustsOlderSnapshot(r *plainRaft) bool {
	r.append(1, 1, 1, 3, 3)
	r.awaitState("2.1 3.1")
	own := slowSnapshot{make(chan struct{}), make(chan struct{})}
	r.machine.snapshot = own
	r.raft.Snapshot()
	<-own.begun
	time.AfterFunc(time.Second, func() { close(own.resume) })
	installed := r.snapshot(1, 7, 1, "7.1")
	wait(2 * time.Second)
	return installed && r.raft.LastIndex() == 3
}

func keepsUnreadableSnapshot(r *plainRaft) bool {
	r.snapshot(1, 4, 1, "4.1")
	own := slowSnapshot{make(chan struct{}), make(chan struct{})}
	close(own.resume)
	r.machine.snapshot = own
	r.disk.snapshotsUnreadable.Store(true)
	r.peers.n3IsEmpty.Store(true)
	r.lead()
	wait(manyTimeouts)
	select {
	case <-own.begun:
		return false
	default:
		return r.disk.failedOpens.Load() > 1
	}
}

func keepsTruncatedIndex(r *plainRaft) bool {
	r.append(1, 1, 1, 5, 1)
	r.disk.logFails.Store(true)
	r.append(2, 1, 1, 2, 1)
	stored, err := r.disk.LastIndex()
	testutil.Must(r.t, err)
	return r.raft.LastIndex() > stored
}

func leadsWithHungDisk(r *plainRaft) bool {
	r.lead()
	r.hangInWrite()
	wait(manyTimeouts)
	before := r.peers.heartbeats.Load()
	wait(plainTimeout)
	return r.peers.heartbeats.Load() > before
}

func writesVoteTermFirst(r *plainRaft) bool {
	granted := r.requestVote("n2")
	return granted && slices.Index(r.disk.keys(), voteTermKey) < slices.Index(r.disk.keys(), voteCandidateKey)
}

func deniesUnknownCandidate(r *plainRaft) bool { return !r.requestVote("n4") && r.requestVote("n2") }

func campaignsAfterRemoval(r *plainRaft) bool {
	others := raft.Configuration{Servers: plainMembers.Servers[1:]}
	r.roundTrip(&raft.AppendEntriesRequest{RPCHeader: leaderHeader(1), Term: 1, PrevLogEntry: 1, PrevLogTerm: 1,
		Entries: []*raft.Log{{Index: 2, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(others)}}})
	r.takeOver()
	return r.peers.votes.Load() > 0
}

func changesTermOutsideMainLoop(r *plainRaft) bool {
	r.lead()
	r.hangInWrite()
	next := r.raft.CurrentTerm() + 1
	heartbeat := &raft.AppendEntriesRequest{RPCHeader: leaderHeader(next), Term: next}
	go r.peers.handleHeartbeat(raft.RPC{Command: heartbeat, RespChan: make(chan raft.RPCResponse, 1)})
	synctest.Wait()
	return r.raft.CurrentTerm() == next
}

func rejectsEntriesDuringHungTransfer(r *plainRaft) bool {
	r.lead()
	r.raft.LeadershipTransfer()
	wait(manyTimeouts)
	return errors.Is(r.raft.Apply(nil, 0).Error(), raft.ErrLeadershipTransferInProgress)
}

func keepsBlockedPipeline(r *plainRaft) bool {
	p := &blockedPipeline{test: r.t.Context().Done(), responses: make(chan raft.AppendFuture), closed: make(chan struct{})}
	r.peers.pipeline.Store(p)
	r.lead()
	wait(plainTimeout)
	p.responses <- rejection{}
	wait(manyTimeouts)
	select {
	case <-p.closed:
		return false
	default:
		return true
	}
}

func confirmsWithEarlierResponse(r *plainRaft) bool {
	r.lead()
	r.peers.holdHeartbeats.Store(true)
	wait(plainTimeout / 4) // each peer now has a heartbeat in flight
	verified := make(chan error, 1)
	go func() { verified <- r.raft.VerifyLeader().Error() }()
	synctest.Wait()
	r.peers.releaseHeartbeat <- struct{}{}
	synctest.Wait()
	return len(verified) == 1 && <-verified == nil
}

const (
	plainTimeout = time.Minute // of elections, heartbeats and the lease
	manyTimeouts = 10 * plainTimeout
)

var plainMembers = raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}, {ID: "n2", Address: "n2"}, {ID: "n3", Address: "n3"}}}

// wait lets virtual time pass, and returns once raft is idle.
func wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// plainRaft is a follower that has none of this package's wrappers.
type plainRaft struct {
	*follower
	disk  *faultyDisk
	peers *scriptedPeers
}

func newPlainRaft(t *testing.T) *plainRaft {
	f := &follower{t: t, requests: make(chan raft.RPC), machine: &wordMachine{ownSnapshots: new(ownSnapshots)}}
	conf := raft.DefaultConfig()
	conf.LocalID = "n1"
	conf.LogOutput = io.Discard
	conf.HeartbeatTimeout = plainTimeout
	conf.ElectionTimeout = plainTimeout
	conf.LeaderLeaseTimeout = plainTimeout
	conf.CommitTimeout = plainTimeout / 4
	conf.TrailingLogs = 0
	_, trans := raft.NewInmemTransport("n1")
	peers := &scriptedPeers{InmemTransport: trans, test: t.Context().Done(), requests: f.requests, releaseHeartbeat: make(chan struct{})}
	disk := &faultyDisk{InmemStore: raft.NewInmemStore(), SnapshotStore: raft.NewInmemSnapshotStore(), test: t.Context().Done()}
	testutil.Must(t, raft.BootstrapCluster(conf, disk, disk, disk, peers, plainMembers))
	var err error
	f.raft, err = raft.NewRaft(conf, f.machine, disk, disk, disk, peers)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, f.raft.Shutdown().Error()) })
	return &plainRaft{f, disk, peers}
}

func (r *plainRaft) takeOver() {
	r.roundTrip(&raft.TimeoutNowRequest{RPCHeader: leaderHeader(1)})
	synctest.Wait()
}

func (r *plainRaft) lead() {
	r.t.Helper()
	if r.takeOver(); r.raft.State() != raft.Leader {
		r.t.Fatalf("the node is a %v, want the leader", r.raft.State())
	}
}

// hangInWrite blocks the leader's main loop until the test ends.
func (r *plainRaft) hangInWrite() {
	r.disk.logHangs.Store(true)
	r.raft.Apply(nil, 0)
	synctest.Wait()
}

// requestVote requests a vote in a new term, for a candidate with a newer log.
func (r *plainRaft) requestVote(candidate string) (granted bool) {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(candidate), Addr: []byte(candidate)}
	req := &raft.RequestVoteRequest{RPCHeader: header, Term: r.raft.CurrentTerm() + 1, LastLogIndex: 9, LastLogTerm: 1}
	return r.roundTrip(req).(*raft.RequestVoteResponse).Granted
}

var errInjected = errors.New("injected fault")

// faultyDisk stores the log, the votes and the snapshots in memory.
type faultyDisk struct {
	*raft.InmemStore
	raft.SnapshotStore
	test <-chan struct{} // closed when the test ends

	logFails, logHangs, snapshotsUnreadable atomic.Bool
	failedOpens                             atomic.Int64

	mu      sync.Mutex
	written []string
}

func (d *faultyDisk) StoreLogs(entries []*raft.Log) error {
	if d.logHangs.Load() {
		<-d.test
	}
	if d.logFails.Load() {
		return errInjected
	}
	return d.InmemStore.StoreLogs(entries)
}

func (d *faultyDisk) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if d.snapshotsUnreadable.Load() {
		d.failedOpens.Add(1)
		return nil, nil, errInjected
	}
	return d.SnapshotStore.Open(id)
}

func (d *faultyDisk) Set(key, value []byte) error {
	d.record(key)
	return d.InmemStore.Set(key, value)
}

func (d *faultyDisk) SetUint64(key []byte, value uint64) error {
	d.record(key)
	return d.InmemStore.SetUint64(key, value)
}

func (d *faultyDisk) record(key []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.written = append(d.written, string(key))
}

// keys returns the keys of the stable store in the order of their writes.
func (d *faultyDisk) keys() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.written)
}

// scriptedPeers is a transport to members that grant every vote, acknowledge every entry, and hang in a transfer.
type scriptedPeers struct {
	*raft.InmemTransport
	test            <-chan struct{} // closed when the test ends
	requests        chan raft.RPC
	handleHeartbeat func(raft.RPC)

	n3IsEmpty         atomic.Bool // n3 has no log, so it rejects all entries
	holdHeartbeats    atomic.Bool // each response to a heartbeat waits for releaseHeartbeat
	releaseHeartbeat  chan struct{}
	pipeline          atomic.Pointer[blockedPipeline] // for the first member that requests one
	votes, heartbeats atomic.Int64
}

func (p *scriptedPeers) Consumer() <-chan raft.RPC { return p.requests }

func (p *scriptedPeers) SetHeartbeatHandler(handle func(raft.RPC)) { p.handleHeartbeat = handle }

func (p *scriptedPeers) RequestVote(_ raft.ServerID, _ raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	p.votes.Add(1)
	*resp = raft.RequestVoteResponse{Term: req.Term, Granted: true}
	return nil
}

func (p *scriptedPeers) AppendEntries(id raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	isHeartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0
	if isHeartbeat {
		p.heartbeats.Add(1)
	}
	if isHeartbeat && p.holdHeartbeats.Load() {
		select {
		case <-p.releaseHeartbeat:
		case <-p.test:
			return errInjected
		}
	}
	rejects := !isHeartbeat && id == "n3" && p.n3IsEmpty.Load()
	*resp = raft.AppendEntriesResponse{Term: req.Term, Success: !rejects}
	return nil
}

func (p *scriptedPeers) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	if pipeline := p.pipeline.Swap(nil); pipeline != nil {
		return pipeline, nil
	}
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (p *scriptedPeers) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	<-p.test
	return errInjected
}

// blockedPipeline blocks a send until it is closed, as raft's own does once nothing reads its responses.
type blockedPipeline struct {
	test      <-chan struct{} // closed when the test ends
	responses chan raft.AppendFuture
	once      sync.Once
	closed    chan struct{}
}

func (p *blockedPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	select {
	case <-p.closed:
	case <-p.test:
	}
	return nil, raft.ErrPipelineShutdown
}

func (p *blockedPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

func (p *blockedPipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

// rejection is a follower's response that rejects the entries.
type rejection struct{}

func (rejection) Error() error                          { return nil }
func (rejection) Start() time.Time                      { return time.Now() }
func (rejection) Request() *raft.AppendEntriesRequest   { return new(raft.AppendEntriesRequest) }
func (rejection) Response() *raft.AppendEntriesResponse { return new(raft.AppendEntriesResponse) }
