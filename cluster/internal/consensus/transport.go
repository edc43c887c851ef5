package consensus

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/failpoint"
	"github.com/semanode/sema/internal/host"
)

// MaxAppendEntries is the most log entries in one request to a follower.
const MaxAppendEntries = 64

// maxPool is how many idle connections to each member raft keeps.
const maxPool = 3

// Transport is raft's network transport, with these differences:
//
//   - It says which member a message is for, see [memberAddress].
//   - It decides what reaches raft's main loop, and when, see [rpcFilter].
//   - Raft hears that a follower has an entry when a quorum has written that, see [asyncLogStore].
//   - A member that was away is sent entries as soon as it is back, see [backoff].
//   - Nothing is sent under a term that is over, see [Transport.newerTerm].
//   - A pipeline begins when a follower has nearly all entries, and none can block for ever, see [pipeline].
type Transport struct {
	*raft.NetworkTransport
	cfg         TransportConfig
	filter      *rpcFilter
	backoff     *backoff
	disconnects *disconnects
	contacts    contacts
	store       *Store // store and log are set before raft runs
	log         *asyncLogStore
	raft        atomic.Pointer[raft.Raft] // nil until it runs
	stopped     chan struct{}             // closed when raft has stopped
	transfer    atomic.Pointer[transfer]  // the transfer of leadership that is under way, or nil
	newestTerm  atomic.Uint64             // the latest term in any answer
	calls       sync.WaitGroup            // goroutines that send messages about elections; they end with the connections

	mu        sync.Mutex
	pipelines map[*pipeline]struct{}
	progress  map[raft.ServerID]uint64 // the latest entry that each member without a pipeline has
	closed    bool
}

// TransportConfig is what a [Transport] needs.
type TransportConfig struct {
	Listener net.Listener
	// Address is where the other nodes reach this one. When this node leads, raft tells them this address.
	Address string
	// DialMember connects to raft on a member. If member is "", any node at the address will do.
	DialMember func(ctx context.Context, address, member string) (net.Conn, error)
	// Dial opens a connection and sends nothing. It is used to find out whether a process listens.
	Dial            func(ctx context.Context, address string) (net.Conn, error)
	ElectionTimeout time.Duration
	Clock           host.Clock
	Logger          hclog.Logger
	// OnLeader is called when [Raft.KnownLeader] changes and raft does not say so. It must not block.
	OnLeader func()
	// Fail ends the node. It does not wait.
	Fail func(error)
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
)

// NewTransport begins to accept connections. Requests that come before raft runs have to wait.
func NewTransport(cfg TransportConfig) *Transport {
	closed := newDisconnects()
	t := newTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:                  streamLayer{cfg.Listener, cfg, closed},
		MaxPool:                 maxPool,
		Timeout:                 10 * time.Second,
		Logger:                  &dedupLogger{Logger: cfg.Logger.Named("raft"), inCluster: func() bool { return true }},
		MsgpackUseNewTimeFormat: true,
	}), cfg)
	t.disconnects = closed
	return t
}

func newTransport(inner *raft.NetworkTransport, cfg TransportConfig) *Transport {
	return &Transport{
		NetworkTransport: inner, cfg: cfg, backoff: newBackoff(), contacts: contacts{clock: cfg.Clock}, stopped: make(chan struct{}),
		filter:    newRPCFilter(inner.Consumer(), filterConfig{fail: cfg.Fail, onLeader: cfg.OnLeader, votesFrom: time.Now().Add(LeaseDuration(cfg.ElectionTimeout))}),
		pipelines: map[*pipeline]struct{}{}, progress: map[raft.ServerID]uint64{},
	}
}

// sendTimeout is how long a follower may take to accept an entry.
func (t *Transport) sendTimeout() time.Duration { return max(2*t.cfg.ElectionTimeout, time.Second) }

// memberAddress joins the name of a member and its address, for [Transport.EncodePeer] and the dialer. If another
// member has the address now, it does not accept the connection.
func memberAddress(member raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(string(member) + "=" + string(addr))
}

// splitMemberAddress is the inverse of memberAddress.
func splitMemberAddress(addr raft.ServerAddress) (member, hostPort string) {
	member, hostPort, ok := strings.Cut(string(addr), "=")
	if !ok {
		return "", string(addr)
	}
	return member, hostPort
}

// EncodePeer implements [raft.Transport]. A node records its vote in this form. The name is part of it, because two
// members may have had the same address, one after the other, and a vote for one must not look like a vote for the
// other.
func (t *Transport) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	return []byte(memberAddress(id, addr))
}

// DecodePeer implements [raft.Transport].
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress {
	_, hostPort := splitMemberAddress(raft.ServerAddress(b))
	return raft.ServerAddress(hostPort)
}

// Consumer implements [raft.Transport].
func (t *Transport) Consumer() <-chan raft.RPC { return t.filter.toRaft }

// SetHeartbeatHandler implements [raft.Transport].
func (t *Transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if !t.filter.handleHeartbeat(rpc, handle) {
			t.filter.noteLeader(rpc, t.DecodePeer)
			t.filter.queue(rpc)
		}
	})
}

// RequestVote implements [raft.Transport].
func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	err := t.retry(func() error { return t.NetworkTransport.RequestVote(id, memberAddress(id, target), args, resp) })
	if err == nil && !failpoint.On(failpoint.KeepBackoff) {
		t.backoff.answered(id) // failures from an earlier term must not delay the first entry of this one
	}
	return err
}

// RequestPreVote implements [raft.WithPreVote].
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !t.mayStand() {
		resp.Term = args.Term // as if the member had refused
		return nil
	}
	return t.retry(func() error { return t.NetworkTransport.RequestPreVote(id, memberAddress(id, target), args, resp) })
}

// retry repeats a request that fails at once. A member that was restarted has closed all connections that were kept
// to it, and without retries each of these would cost an election.
func (t *Transport) retry(ask func() error) (err error) {
	began := time.Now()
	for range maxPool + 1 {
		if err = ask(); err == nil || time.Since(began) > t.sendTimeout() {
			return err
		}
	}
	return err
}

// TimeoutNow implements [raft.Transport].
func (t *Transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, memberAddress(id, target), args, resp)
}

// InstallSnapshot implements [raft.Transport].
func (t *Transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	newer, err := t.send(id, args.Term, true, func() error {
		return t.NetworkTransport.InstallSnapshot(id, memberAddress(id, target), args, resp, data)
	})
	if newer != 0 {
		*resp = raft.InstallSnapshotResponse{Term: newer}
		return nil
	}
	return err
}

// AppendEntries implements [raft.Transport].
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	var sent time.Duration
	attempt := func() error {
		sent = t.contacts.now()
		return t.NetworkTransport.AppendEntries(id, memberAddress(id, target), args, resp)
	}
	newer, err := t.send(id, args.Term, !isHeartbeat(args), func() error {
		if len(args.Entries) == 0 { // a heartbeat must not be lost only because the member was restarted
			return t.retry(attempt)
		}
		return attempt()
	})
	if newer != 0 {
		*resp = raft.AppendEntriesResponse{Term: newer}
		return nil
	}
	if err == nil {
		t.contacts.responded(id)
		t.answered(id, args, resp)
	}
	if err == nil && !t.awaitQuorum(id, args, resp) {
		return errClosing
	}
	if err == nil && resp.Success {
		t.contacts.answered(id, args.Term, sent)
		t.noteProgress(id, args)
	}
	return err
}

// send calls attempt, which sends something to a member. Entries and snapshots first wait until the member can be
// reached.
//
// If the term is over by then, nothing is sent. If it is over when the answer comes, the answer is ignored, because a
// newer leader may have replaced the member's entries since. In both cases send returns the newer term. The caller
// hands that to raft as if the member had answered with it, which makes raft's sender end.
func (t *Transport) send(id raft.ServerID, term uint64, entries bool, attempt func() error) (newer uint64, err error) {
	if entries {
		t.backoff.wait(id)
	}
	if newer = t.newerTerm(term); newer != 0 {
		return newer, nil
	}
	err = attempt()
	switch {
	case err == nil:
		t.backoff.answered(id)
	case entries:
		t.backoff.failed(id)
	}
	return t.newerTerm(term), err
}

// answered records the term of an answer. If leadership is being transferred, it also records which entries the
// member has.
func (t *Transport) answered(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	for known := t.newestTerm.Load(); resp.Term > known && !t.newestTerm.CompareAndSwap(known, resp.Term); known = t.newestTerm.Load() {
	}
	if tr := t.transfer.Load(); tr != nil && resp.Success {
		tr.acknowledged(id, lastEntry(args))
	}
}

// lastEntry returns the index of the last entry that a follower is known to have when it accepts this request.
func lastEntry(args *raft.AppendEntriesRequest) uint64 {
	if n := len(args.Entries); n > 0 {
		return args.Entries[n-1].Index
	}
	return args.PrevLogEntry
}

func (t *Transport) noteProgress(id raft.ServerID, args *raft.AppendEntriesRequest) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress[id] = lastEntry(args)
}

// awaitQuorum waits until raft may be told that a member has written the entries of a request, see
// [asyncLogStore.await].
func (t *Transport) awaitQuorum(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	n := len(args.Entries)
	return n == 0 || !resp.Success || t.log.await(id, args.Term, args.Entries[n-1].Index)
}

// errClosing is what raft gets instead of a member's answer when the node ends.
var errClosing = errors.New("the node is shutting down")

// Close implements [raft.WithClose]. It does not wait for the goroutines to end: [Transport.Wait] does.
func (t *Transport) Close() error {
	err := t.NetworkTransport.Close()
	t.filter.cancel()
	return err
}

// Wait waits until the goroutines of a closed transport have ended.
func (t *Transport) Wait() {
	t.calls.Wait()
	t.filter.close()
}
