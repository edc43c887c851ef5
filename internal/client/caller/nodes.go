package caller

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/wire"
)

const (
	// maxHinted limits the number of connections to leader addresses that are not endpoints.
	maxHinted = 8
	// While a follower is busy, only one in busyDialOdds of the calls that it forwards makes the client dial the leader.
	// A handshake costs as much as forwarding dozens of calls, and after a failover all clients would dial at once.
	busyDialOdds = 256
)

// node is the address of a node together with its connection.
type node struct {
	addr   string
	conn   *rpcclient.Conn // nil for an in-process node
	client rpcclient.Services
	stream *rpcclient.Stream // nil if each call is a separate gRPC call
	check  *clusterCheck     // nil unless the address is known only from a hint

	endpoint, resolved string         // the arguments of newNode
	responded          atomic.Bool    // see probeSpare
	renewals           sync.WaitGroup // the open tries of renewals and of rejected calls; none is added once retired is set

	// Guarded by nodes.mu.
	spare      *node     // a second connection, or nil; see dialSpare
	extra      *node     // likewise; see extraConnection
	retired    bool      // the connection is being closed
	avoidUntil time.Time // the node was unreachable; avoid it until this time or until it is connected
	hungUntil  time.Time // the node ignored or alone rejected calls; avoid it until this time or until one succeeds
	search     leaderSearch

	// See connectionOrSubstitute. These are also guarded by nodes.mu.
	rejected       bool
	substitute     *node
	renewalRedials retry.RedialBudget
	releaseRedials retry.RedialBudget // separate, because a release has too few tries to wait for a refill
	callRedials    retry.RedialBudget // for all other calls
}

func (n *node) connected() bool { return n.conn == nil || n.conn.Ready() }
func (n *node) silent() bool    { return n.conn != nil && n.conn.Silent() }

// established is like connected, but also true for a silent connection.
func (n *node) established() bool { return n.conn == nil || n.conn.GetState() == connectivity.Ready }

// idle reports whether no attempt to connect to n is in progress or has failed.
func (n *node) idle() bool { return n.conn != nil && n.conn.GetState() == connectivity.Idle }

// backlog returns how much longer than usual a call to n may take; see [nodeconn.Backlog].
func (n *node) backlog() time.Duration {
	if n == nil || n.conn == nil {
		return 0
	}
	return nodeconn.Backlog(n.conn.Conn)
}

func (n *node) addWaiters(count int64) {
	if n.conn != nil {
		nodeconn.AddWaiters(n.conn.Conn, count)
	}
}

// close closes the connection, which ends all calls on it.
func (n *node) close() error {
	err := n.conn.Close() // first, so that closing the stream does not block
	if n.stream != nil {
		n.stream.Close()
	}
	if n.spare != nil {
		err = errors.Join(err, n.spare.close())
	}
	if n.substitute != nil {
		err = errors.Join(err, n.substitute.close())
	}
	return err
}

// usable reports whether n should be used even though other nodes are available. nodes.mu must be held.
func (n *node) usable(now time.Time) bool {
	if n.hungUntil.After(now) || n.check.paused() {
		return false
	}
	if n.connected() {
		return true
	}
	return !n.silent() && !n.avoidUntil.After(now)
}

// nodes tracks the known nodes of the cluster and selects one for each try.
type nodes struct {
	options    []grpc.DialOption
	creds      credentials.TransportCredentials
	token      *tokenCredentials // nil without an access token
	unary      bool              // do not use multiplexed streams
	observed   bool              // the program may have interceptors or stats handlers, which must see whole responses
	local      bool              // the only node is in this process and forwards calls itself
	resolver   *nameResolver     // nil if no endpoint has a host name
	configured int               // the number of configured endpoints, which come first in endpoints
	addresses  []string          // of the configured endpoints
	log        hclog.Logger
	slowCalls  retry.SlowCalls
	closing    sync.WaitGroup // connections that are being closed, replaced or checked

	mu           sync.Mutex
	closed       bool
	endpoints    []*node // the configured endpoints, then the addresses that their names resolve to
	hinted       []*node // leader addresses that nodes reported, oldest first
	nextEndpoint int     // index of the endpoint to try next while preferred is nil
	preferred    *node   // the node to use: the last one that responded, or the reported leader; may be nil
	leader       *node   // the leader that preferred reported, which replaces it once connected and checked; may be nil
	home         homeCluster
}

// newNodes prepares a connection to each endpoint, but does not connect.
func newNodes(cfg Config) (*nodes, error) {
	ns := &nodes{unary: cfg.Unary, creds: cfg.Credentials, token: newTokenCredentials(cfg), options: []grpc.DialOption{
		grpc.WithStaticStreamWindowSize(1 << 20), grpc.WithStaticConnWindowSize(1 << 20),
		grpc.WithReadBufferSize(wire.ReadBufferBytes),
		grpc.WithConnectParams(reconnectParams),
		rpcclient.SentOption(),
		grpc.WithPerRPCCredentials(ownMetadata{}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(wire.MaxMessageBytes)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: retry.PingInterval, Timeout: retry.PingTimeout, PermitWithoutStream: true}),
	}}
	if !cfg.UseProxy {
		ns.options = append(ns.options, grpc.WithNoProxy())
	}
	if cfg.RequireEncryption {
		ns.options = append(ns.options, grpc.WithPerRPCCredentials(requireEncryption{}))
	}
	if ns.token != nil {
		ns.options = append(ns.options, grpc.WithChainUnaryInterceptor(invokeWithoutCallerToken))
		ns.options = append(ns.options, grpc.WithChainStreamInterceptor(streamWithoutCallerToken))
	}
	ns.options = append(ns.options, cfg.DialOptions...)
	ns.observed = len(cfg.DialOptions) > 0
	ns.configured = len(cfg.Addresses)
	ns.addresses = cfg.Addresses
	ns.log = cfg.Logger
	for _, addr := range ns.addresses {
		n, err := ns.newEndpoint(addr, "")
		if err != nil {
			return nil, errors.Join(err, ns.close())
		}
		ns.endpoints = append(ns.endpoints, n)
	}
	ns.resolver = newResolver(cfg, ns.resolved)
	return ns, nil
}

// localNodes returns the nodes for a client of a node in this process.
func localNodes(svc rpcclient.Services) *nodes {
	return &nodes{local: true, endpoints: []*node{{addr: "this node", client: svc}}}
}

// newNode prepares a connection to an endpoint at the address addr. If addr is empty, gRPC selects one
// of the endpoint's addresses.
func (ns *nodes) newNode(endpoint, addr string) (*node, error) {
	n := &node{addr: endpoint, endpoint: endpoint, resolved: addr}
	target := "passthrough:///"
	options := slices.Clip(ns.options)
	if addr == "" && strings.Contains(endpoint, "%") { // the zone must not be part of the authority
		addr = endpoint
	}
	if addr != "" {
		n.addr = addr
		target = addressOf(addr).Scheme() + ":///"
		options = append(options, grpc.WithResolvers(addressOf(addr)))
	}
	if !slices.Contains(ns.addresses, endpoint) {
		n.check = &clusterCheck{nodes: ns, node: n}
		options = append(options, grpc.WithStatsHandler(n.check), grpc.WithPerRPCCredentials(n.check))
	}
	var err error
	if n.conn, err = rpcclient.NewConn(target+url.PathEscape(endpoint), ns.creds, append(options, ns.token.option(n))...); err != nil {
		return nil, err
	}
	nodeconn.ShareSlowCalls(n.conn.Conn, &ns.slowCalls)
	nodeconn.KeepIfSilent(n.conn.Conn)
	n.client = rpcclient.NewServices(n.conn)
	if !ns.unary {
		n.stream = rpcclient.NewStream(n.conn)
	}
	return n, nil
}

// newEndpoint is like newNode for an element of ns.endpoints.
func (ns *nodes) newEndpoint(endpoint, addr string) (*node, error) {
	n, err := ns.newNode(endpoint, addr)
	if err == nil && ns.mayBeBalancer(n) {
		nodeconn.RedialIfSilent(n.conn.Conn)
	}
	return n, err
}

// mayBeBalancer reports whether the endpoint n is the client's only one, and so may be a load balancer.
func (ns *nodes) mayBeBalancer(n *node) bool { return ns.configured == 1 && n.resolved == "" }

// pick returns the node for the next try. It skips the nodes in tried until all endpoints have been
// tried, and then starts a new round.
func (ns *nodes) pick(tried []*node) (n *node, newRound bool, err error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.closed {
		return nil, false, sema.ErrClosed
	}
	ns.settleSpares()
	ns.moveToLeader()
	if ns.preferred != nil && !ns.preferred.silent() && !slices.Contains(tried, ns.preferred) {
		return ns.preferred, false, nil
	}
	ns.resolver.refresh(len(tried) > 0)
	now := time.Now()
	var fallback *node // used if no node is usable
	for i := range ns.endpoints {
		switch e := ns.endpoints[(ns.nextEndpoint+i)%len(ns.endpoints)]; {
		case slices.Contains(tried, e):
		case e.usable(now):
			if e.connected() {
				return e, false, nil
			}
			if n == nil {
				n = e
			}
		case fallback == nil:
			fallback = e
		}
	}
	if n = cmp.Or(n, fallback); n == nil {
		n = ns.endpoints[ns.nextEndpoint]
		newRound = true
	}
	ns.dialSpare(n)
	return n, newRound, nil
}

// moveToLeader prefers the reported leader if it is ready for calls. ns.mu must be held.
func (ns *nodes) moveToLeader() {
	l := ns.leader
	if l == nil || !l.connected() || l.hungUntil.After(time.Now()) {
		return
	}
	if !l.check.passed() {
		l.check.start()
		return
	}
	ns.preferred = l
	ns.leader = nil
}

// pickFollower is like pick for calls that any node can serve locally. It selects a random follower to
// spread the load, and the leader only as a last resort.
func (ns *nodes) pickFollower(tried []*node) (n *node, newRound bool, err error) {
	ns.mu.Lock()
	now := time.Now()
	var followers []*node
	for _, e := range ns.endpoints {
		if e != ns.preferred && !slices.Contains(tried, e) && e.usable(now) {
			followers = append(followers, e)
		}
	}
	ns.mu.Unlock()
	if len(followers) > 0 {
		return followers[rand.N(len(followers))], false, nil
	}
	return ns.pick(tried)
}

func (ns *nodes) markHealthy(n *node) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	n.avoidUntil = time.Time{}
	n.hungUntil = time.Time{}
}

// succeeded records a successful call to n. If leader is not empty, n forwarded the call to that
// address.
func (ns *nodes) succeeded(n *node, leader string) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	n.avoidUntil = time.Time{}
	n.hungUntil = time.Time{}
	n.search.contradicted = false
	if ns.preferred == nil && !n.retired {
		ns.preferred = n
	}
	if leader == "" {
		if ns.leader != nil && !ns.leader.check.isRunning() { // a follower serves stale reads without a hint
			ns.leader = nil
		}
	} else if l := ns.find(leader); l != nil && l != ns.preferred {
		ns.recordHint(n, l)
		ns.leader = l
		if n.backlog() == 0 || rand.N(busyDialOdds) == 0 {
			l.conn.ConnectSoon()
			if !l.down() {
				l.check.start()
			}
		}
	}
}

// failed moves on from n to another node. It also avoids n for a while if n was unreachable, or for
// hungFor if that is not zero.
func (ns *nodes) failed(n *node, unreachable bool, hungFor time.Duration) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.rotateFrom(n)
	now := time.Now()
	if unreachable {
		n.avoidUntil = now.Add(retry.AvoidTime)
	}
	if hungFor > 0 {
		n.hungUntil = now.Add(hungFor)
	}
}

// redirected switches from n to the leader that n reported, and reports whether to try that leader
// immediately.
func (ns *nodes) redirected(n *node, leader string) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.rotateFrom(n)
	l := ns.find(leader)
	if l == nil || l == n {
		return false
	}
	if !l.usable(time.Now()) {
		l.conn.ConnectSoon() // it becomes usable once it is connected
		return false
	}
	ns.recordHint(n, l)
	ns.preferred = l
	return true
}

// rotateFrom ensures that n is not the next node to be picked. ns.mu must be held.
func (ns *nodes) rotateFrom(n *node) {
	ns.forget(n)
	if i := slices.Index(ns.endpoints, n); i >= 0 {
		ns.nextEndpoint = (i + 1) % len(ns.endpoints)
	}
}

// forget ends the preference for n. ns.mu must be held.
func (ns *nodes) forget(n *node) {
	if ns.preferred == n {
		ns.preferred = nil
	}
	if ns.leader == n {
		ns.leader = nil
	}
}

// find returns the node for an address, creating it if necessary. Addresses come from the network, so
// it returns nil for an invalid one. ns.mu must be held.
func (ns *nodes) find(addr string) *node {
	for _, n := range ns.endpoints {
		if n.addr == addr {
			return n
		}
	}
	for _, n := range ns.hinted {
		if n.addr == addr {
			return n
		}
	}
	if ns.closed || ns.local || !wire.ValidAddr(addr) {
		return nil
	}
	if len(ns.hinted) == maxHinted {
		ns.dropHinted()
	}
	n, err := ns.newNode(addr, "")
	if err != nil {
		return nil
	}
	ns.hinted = append(ns.hinted, n)
	return n
}

// dropHinted closes the oldest hinted connection that is not in use. ns.mu must be held.
func (ns *nodes) dropHinted() {
	for i, n := range ns.hinted {
		if n != ns.preferred && n != ns.leader {
			ns.hinted = slices.Delete(ns.hinted, i, i+1)
			ns.closeLater(n)
			return
		}
	}
}

// closeLater closes the connection to a node that is no longer needed, once its renewals have ended. Other calls are
// retried elsewhere. It does not wait, because gRPC takes seconds to close a connection to a vanished machine.
// ns.mu must be held.
func (ns *nodes) closeLater(n *node) {
	n.retired = true
	ns.dropSubstitute(n)
	ns.closing.Go(func() { n.renewals.Wait(); _ = n.close() })
}

// close closes all connections but those in ns.closing, which ends the calls on them. It may be called more than once.
func (ns *nodes) close() error {
	ns.mu.Lock()
	all := slices.Concat(ns.endpoints, ns.hinted)
	ns.endpoints = nil
	ns.hinted = nil
	ns.closed = true
	ns.mu.Unlock()
	ns.resolver.close()
	var errs []error
	for _, n := range all {
		if n.conn != nil {
			errs = append(errs, n.close())
		}
	}
	return errors.Join(errs...)
}
