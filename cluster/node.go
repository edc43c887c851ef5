package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/access"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster/internal/capacity"
	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/cluster/internal/diskspace"
	"github.com/semanode/sema/cluster/internal/leader"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/cluster/internal/metrics"
	"github.com/semanode/sema/cluster/internal/watch"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/host"
	"github.com/semanode/sema/internal/network/hostport"
	"github.com/semanode/sema/internal/network/raftport"
	"github.com/semanode/sema/internal/session"
	"github.com/semanode/sema/internal/telemetry/asynclog"
	"github.com/semanode/sema/internal/telemetry/ratelimit"
	"github.com/semanode/sema/transport"
)

// Node is a running member of a cluster. It implements [sema.Service]. On the leader, those methods
// go through the Raft log; on other nodes they return a [sema.NotLeaderError]. Use [Node.Client]
// for a client that works on any node.
type Node struct {
	cfg     Config
	log     hclog.Logger
	session *session.Session

	record         bootstrapRecord // identifies the cluster that this node's disk belongs to
	members        committedMembership
	membershipLock chan struct{} // a mutex that supports cancellation; locked while it contains a value

	machine        *fsm.Machine
	disk           host.Disk
	store          *consensus.Store
	mux            *raftport.Mux
	trans          *consensus.Transport
	raft           *consensus.Raft
	peers          *transport.Peers
	polledByPeer   atomic.Bool // another node has polled this one since the last check by watchReachability
	clientAddrs    addressBook
	watcher        *leaderWatcher
	commitProgress commitProgress
	space          *diskspace.Monitor
	memory         capacity.Memory
	capacity       *capacity.Tracker
	leaderEnv      *leader.Env
	watches        *watch.Hub
	leader         atomic.Pointer[leader.Leader] // nil unless this node is serving as leader
	backupRunning  atomic.Bool

	access            *access.Control // nil without an access file
	accessWithoutFile string          // this node's access mode if access is nil
	accessByMember    accessByMember
	waits             *transport.Waits // calls that wait for a lock at this node, including forwarded ones
	local             *transport.Local // serves the clients that Client returns
	peerServer        *transport.Server
	discoveryServer   *transport.DoorServer
	clientServer      *transport.Server // nil without GRPCAddr
	stopHTTPWaits     func()            // ends HTTP waits and watches; nil without GRPCAddr
	grpcLis           net.Listener      // nil without GRPCAddr
	grpcAddr          string            // the address advertised to clients

	counters     *metrics.Counters
	collector    *metrics.Collector // nil unless registered with cfg.Metrics
	slowDiskLogs *ratelimit.Limiter

	cancel context.CancelFunc // stops the node's goroutines
	wg     sync.WaitGroup     // waits for them

	claimedOnce sync.Once // logs the warning of claimedByOtherCluster only once

	stopOnce    sync.Once
	stopping    chan struct{} // closed when the node begins to shut down
	stopNowOnce sync.Once
	stopNow     chan struct{} // closed after Kill or a fatal error: the shutdown must not wait for calls or other nodes
	abortOnce   sync.Once
	aborted     chan struct{} // closed to abandon all waits for Raft
	done        chan struct{} // closed when the node has shut down
	closeErr    error         // set before done is closed

	causeMu sync.Mutex // guards cause
	cause   error      // the first error passed to fail
}

var (
	_ sema.Waiter = (*Node)(nil)
	_ sema.Forker = (*Node)(nil)
)

// Open starts a node and returns as soon as it is running, possibly before it has a leader; see
// [Node.WaitLeader]. Canceling ctx aborts Open but does not affect a running node. On error, Open
// releases all resources, although a new data directory may already have been claimed for the node.
//
// An error that matches [sema.ErrInvalid] indicates an invalid configuration. Other errors describe
// a problem with an address, the data directory or the disk.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	openings := cfg.Openings()
	cfg = cfg.withDefaults()
	n := &Node{
		cfg:               cfg,
		log:               cfg.Logger,
		machine:           fsm.New(),
		watcher:           newLeaderWatcher(),
		membershipLock:    make(chan struct{}, 1),
		stopping:          make(chan struct{}),
		stopNow:           make(chan struct{}),
		aborted:           make(chan struct{}),
		done:              make(chan struct{}),
		counters:          metrics.NewCounters(cfg.Metrics != nil),
		accessWithoutFile: cfg.accessWithoutFile(),
		waits:             transport.NewWaits(cfg.ID, 0),

		slowDiskLogs: ratelimit.New(10*time.Second, 2),
	}
	n.watches = watch.NewHub(n.machine, n.stopping)
	n.space = diskspace.New(cfg.DataDir, cfg.Host, n.machine, n.log)
	n.memory = capacity.Memory{Configured: cfg.MaxMemory, System: cfg.Host.Memory}
	n.capacity = capacity.NewTracker(n.machine, n.log, cfg.AccessFile != "")
	n.leaderEnv = n.newLeaderEnv()
	n.machine.SetMemoryLimit(n.memory.StartLimit())
	n.machine.Know(n.ownLevel())
	n.limitWaits()
	if err := n.openWithin(ctx); err != nil {
		asynclog.Flush(logTimeout, cfg.Logger, cfg.AuditLogger)
		return nil, err
	}
	for _, l := range openings {
		n.log.Warn(l.What, l.Field, l.Addr, "mend", l.Mend)
	}
	return n, nil
}

// open acquires the node's resources in order. If it fails, releaseAll releases those acquired so far.
func (n *Node) open(ctx context.Context) error {
	if err := n.openAccess(); err != nil {
		return err
	}
	record, err := n.openDisk()
	if err != nil {
		return err
	}
	if err := n.listen(ctx, record); err != nil {
		return err
	}
	if record, err = n.rejoinIfDiskIsLost(ctx, record); err != nil {
		return err
	}
	if record.ClusterID == "" {
		if record, err = n.findCluster(ctx, record); err != nil {
			return fmt.Errorf("cannot find a cluster to join: %w", err)
		}
	}
	n.setRecord(record)
	if err := n.openLog(record); err != nil {
		return err
	}
	n.store = consensus.NewStore(consensus.StoreConfig{Disk: n.disk, Clock: n.cfg.Host.Clock, Timeout: n.cfg.WatchdogTimeout, SlowWrite: n.cfg.ElectionTimeout / 4,
		Fail: n.fail, OnSlow: n.logSlowDisk, Logger: n.log, LogWrites: n.counters.LogWrites, TermWrites: n.counters.TermWrites})
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if err := n.startRaft(record); err != nil {
		return err
	}
	n.session = session.New(n.Backend(), session.NewClientID())
	if err := n.registerMetrics(); err != nil {
		return err
	}
	n.start()
	return nil
}

// listen opens the node's ports and sets up the transports to other nodes.
func (n *Node) listen(ctx context.Context, record datadir.Founding) error {
	network := n.cfg.Host.Network
	lis, err := network.Listen(ctx, n.cfg.RaftAddr)
	if err != nil {
		return fmt.Errorf("raft address: %w", err)
	}
	n.mux = raftport.NewMux(raftport.MuxConfig{Listener: lis, TLS: n.cfg.PeerTLS, Dial: network.Dial, Logger: n.log, Returning: record.IsMember(), Claimed: n.claimedByOtherCluster})
	peers, err := member.ParsePeers(record.Peers)
	if err != nil {
		return err
	}
	self := lis.Addr().String()
	host, _, _ := net.SplitHostPort(self)
	for _, p := range peers {
		if p.ID == n.cfg.ID && (!record.Joined || net.ParseIP(host).IsUnspecified()) { // it may have rejoined after losing its disk
			self = p.Addr
		}
	}
	if n.cfg.RaftAdvertise != "" {
		self = n.cfg.RaftAdvertise
	} else if !strings.HasSuffix(n.cfg.RaftAddr, ":0") && differentAddress(self, lis.Addr().String()) {
		n.log.Warn("advertised address differs from the listen address: if this node has moved, set --raft-advertise", "told", self, "listening", lis.Addr().String())
	}
	if host, _, _ = net.SplitHostPort(self); record.Joined && net.ParseIP(host).IsUnspecified() {
		return member.Invalid("raft-advertise", "", "the HOST:PORT at which other nodes reach this node, because raft-addr has no specific host")
	}
	n.trans = consensus.NewTransport(consensus.TransportConfig{
		Listener: n.mux.Listener(raftport.RaftStream), Address: self,
		DialMember: func(ctx context.Context, addr, member string) (net.Conn, error) {
			return n.mux.Dial(ctx, raftport.RaftStream, addr, member)
		},
		Dial: network.Dial, ElectionTimeout: n.cfg.ElectionTimeout, Clock: n.cfg.Host.Clock, Logger: n.log,
		OnLeader: n.watcher.wake, Fail: n.fail,
	})
	n.peers = transport.NewPeers(func(ctx context.Context, addr string) (net.Conn, error) {
		return n.mux.Dial(ctx, raftport.GRPCStream, addr, "")
	})
	if n.cfg.GRPCAddr == "" {
		return nil
	}
	if n.grpcLis, err = network.Listen(ctx, n.cfg.GRPCAddr); err != nil {
		return fmt.Errorf("grpc address: %w", err)
	}
	advertise := n.cfg.GRPCAdvertise
	if advertise == "" && n.cfg.TLS == nil { // with TLS, the certificate may cover only the IP address
		advertise = namedAddr(n.cfg.GRPCAddr)
	}
	n.grpcAddr = advertisedGRPC(advertise, n.grpcLis.Addr())
	return nil
}

// differentAddress reports whether the advertised address definitely differs from the listen address.
// Host names and wildcard addresses are compared by port only.
func differentAddress(advertised, listening string) bool {
	advertisedHost, advertisedPort, _ := net.SplitHostPort(advertised)
	host, port, _ := net.SplitHostPort(listening)
	a, b := net.ParseIP(advertisedHost), net.ParseIP(host)
	return advertisedPort != port || a != nil && b != nil && !b.IsUnspecified() && !a.Equal(b)
}

// setRecord stores the bootstrap record. If the cluster ID is known, the Raft port accepts that
// cluster's members from now on.
func (n *Node) setRecord(record datadir.Founding) {
	n.record.set(record)
	if id, known := record.Cluster(); known {
		n.mux.Found(id)
	}
}

// clusterID returns the cluster ID in hexadecimal, or "" during bootstrap.
func (n *Node) clusterID() string {
	id, known := n.record.get().Cluster()
	if !known {
		return ""
	}
	return hex.EncodeToString(id[:])
}

// namedAddr returns addr if it has a host name, and "" otherwise. A name is preferable to its IP
// address, which can change across restarts, as a container's does.
func namedAddr(addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	if host == "" || hostport.Loopback(host) || port == "0" || net.ParseIP(host) != nil {
		return ""
	}
	return addr
}

// advertisedGRPC returns the address to advertise to clients. It returns "" if none is configured and
// the node listens on a wildcard address, because 0.0.0.0 would direct each client to its own machine.
func advertisedGRPC(configured string, bound net.Addr) string {
	if configured != "" {
		return configured
	}
	if tcp, ok := bound.(*net.TCPAddr); ok && tcp.IP.IsUnspecified() {
		return ""
	}
	return bound.String()
}

// start starts the node's goroutines, which the package documentation lists.
func (n *Node) start() {
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel = cancel
	n.local = transport.NewLocal(transport.ServerConfig{NodeID: n.cfg.ID, Backend: n.Backend(), Leaders: n.watcher, Peers: n.peers, Calls: n.counters.InProcess, Waits: n.waits, Tracer: n.leaderEnv.Tracer})
	n.peerServer = transport.NewServer(transport.ServerConfig{NodeID: n.cfg.ID, Backend: peerBackend{backend{n}, &n.polledByPeer}, Leaders: n.watcher, FromNodes: true, Calls: n.counters.Peers, Waits: n.waits, Tracer: n.leaderEnv.Tracer})
	n.wg.Go(func() { n.serve(n.peerServer, n.mux.Listener(raftport.GRPCStream)) })
	if n.grpcLis != nil {
		n.clientServer = transport.NewServer(transport.ServerConfig{NodeID: n.cfg.ID, Backend: n.Backend(), Leaders: n.watcher, Peers: n.peers,
			Calls: n.counters.Clients, Waits: n.waits, Tracer: n.leaderEnv.Tracer, TLS: n.cfg.TLS, MaxConns: n.cfg.MaxConns, FromClients: true, HTTP: transport.HTTPServiceFunc(n.httpHandler), Logger: n.log, Access: n.access, InsecureTokens: n.cfg.InsecureTokens})
		n.wg.Go(func() { n.serve(n.clientServer, n.grpcLis) })
	}
	n.discoveryServer = transport.NewDoorServer(n)
	n.wg.Go(func() { n.serve(n.discoveryServer, n.mux.Listener(raftport.GuestStream)) })
	n.wg.Go(func() { n.joinCluster(ctx) })
	n.wg.Go(func() { n.lead(ctx) })
	n.wg.Go(func() { n.watchLeader(ctx) })
	n.wg.Go(func() { n.raft.StandForElection(ctx, n.stopping) })
	n.wg.Go(func() { n.pollLeader(ctx) })
	n.wg.Go(func() { n.watchMachine(ctx) })
	n.wg.Go(func() { n.store.WatchHealth(ctx) })
	n.wg.Go(func() { n.watchDiskSpace(ctx) })
	n.wg.Go(func() { n.liftStartLimit(ctx) })
	n.wg.Go(func() { n.watchPeers(ctx) })
	n.wg.Go(func() { n.raft.WatchMainLoop(ctx, n.mainLoopTimeout()) })
	if n.cfg.Metrics != nil && n.cfg.Host.OpenDisk == nil {
		n.wg.Go(func() { n.watchLogSize(ctx) })
	}
	go n.supervise() // awaited through n.done
}

// mainLoopTimeout is how long Raft's main loop may be unresponsive before the node shuts down. It is
// the disk watchdog's timeout, but at least the default, because a busy machine can also delay the main
// loop.
func (n *Node) mainLoopTimeout() time.Duration {
	return max(n.cfg.WatchdogTimeout, DefaultWatchdogTimeout)
}

// serve runs a server until it is stopped. If the server fails, the node shuts down.
func (n *Node) serve(s interface{ Serve(net.Listener) error }, lis net.Listener) {
	if err := s.Serve(lis); err != nil && !errors.Is(err, net.ErrClosed) {
		n.fail(fmt.Errorf("serving on %s: %w", lis.Addr(), err))
	}
}

// watchMachine shuts the node down if the state machine fails.
func (n *Node) watchMachine(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-n.machine.Failed():
		n.fail(n.memory.Explain(n.machine.Err()))
	}
}

func (n *Node) setServing(serving bool) {
	if n.clientServer != nil {
		n.clientServer.SetServing(serving)
	}
}

// ID returns the node's ID.
func (n *Node) ID() string { return n.cfg.ID }

// RaftAddr returns the address on which the node listens for other nodes.
func (n *Node) RaftAddr() string { return n.mux.Addr().String() }

// RaftAdvertise returns the address that the node advertises to other nodes.
func (n *Node) RaftAdvertise() string { return string(n.trans.LocalAddr()) }

// GRPCAddr returns the address at which clients reach the node. It returns "" if the node has no
// client port, or listens on a wildcard address without [Config.GRPCAdvertise].
func (n *Node) GRPCAddr() string { return n.grpcAddr }

// Acquire implements [sema.Service].
func (n *Node) Acquire(ctx context.Context, name, owner string, timeout time.Duration) (sema.Info, error) {
	return n.session.Acquire(ctx, name, owner, timeout)
}

// AcquireWait implements [sema.Waiter].
func (n *Node) AcquireWait(ctx context.Context, name, owner string, timeout time.Duration, notify func(sema.Place)) (sema.Info, error) {
	return n.session.AcquireWait(ctx, name, owner, timeout, notify)
}

// Client returns a new in-process client of the cluster. It behaves like a network client but needs
// no connection or client port. If another node is the leader, requests are forwarded to it,
// including across leader changes. The client stops when the node does. Closing it earlier stops
// the renewal of its locks.
func (n *Node) Client() *client.Client { return client.NewLocal(n.local, n.log.Named("client")) }

// Touch implements [sema.Service].
func (n *Node) Touch(ctx context.Context, name string) (sema.Info, error) {
	return n.session.Touch(ctx, name)
}

// Release implements [sema.Service].
func (n *Node) Release(ctx context.Context, name string) error { return n.session.Release(ctx, name) }

// Get implements [sema.Service].
func (n *Node) Get(ctx context.Context, name string) (sema.Info, error) {
	return n.session.Get(ctx, name)
}

// Fork implements [sema.Forker]. The returned service uses the same node but holds its own locks.
func (n *Node) Fork() sema.Service { return n.session.Fork() }

// WithTerms implements [sema.Sharer].
func (n *Node) WithTerms(terms sema.Terms) sema.Service { return n.session.WithTerms(terms) }
