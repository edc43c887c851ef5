package client

import (
	"errors"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
)

const (
	// avoidFor is how long an address is not used after it could not be reached.
	avoidFor = 10 * time.Second
	// maxHinted limits the connections to addresses that are no endpoints.
	maxHinted = 8
)

// node is one address with its connection.
type node struct {
	addr   string
	conn   *transport.Conn // nil if the node is this process
	client semav1.SemaClient
	stream *transport.Stream // nil if every call is a gRPC call of its own

	// Guarded by nodes.mu.
	avoidUntil time.Time // it could not be reached; not used until then, or until it is connected
	hungUntil  time.Time // it did not answer calls; not used until then, or until it answers
}

func (n *node) connected() bool { return n.conn == nil || n.conn.Ready() }
func (n *node) silent() bool    { return n.conn != nil && n.conn.Silent() }

// close closes the connection, which ends all calls on it.
func (n *node) close() error {
	err := n.conn.Close() // first, so that the stream need not wait
	if n.stream != nil {
		n.stream.Close()
	}
	return err
}

// usable reports whether n should be used while there are other nodes. nodes.mu is held.
func (n *node) usable(now time.Time) bool {
	return !n.hungUntil.After(now) && (n.connected() || !n.silent() && !n.avoidUntil.After(now))
}

// nodes has the addresses of the cluster, and chooses which of them to use.
type nodes struct {
	options    []grpc.DialOption
	creds      credentials.TransportCredentials
	token      *tokenCredentials // nil without one
	unary      bool              // without exchanges
	local      bool              // the only node is in this process, and forwards calls itself
	resolver   *nameResolver     // of the endpoints' names; nil if there are none
	configured int               // number of configured endpoints, which come first
	closing    sync.WaitGroup    // connections that are being closed

	mu           sync.Mutex
	closed       bool
	endpoints    []*node // the configured ones, then those to which their names resolve
	hinted       []*node // leaders that nodes have named, oldest first
	nextEndpoint int     // the endpoint to try next while preferred is nil
	preferred    *node   // the node to use: the one that answered last, or the named leader; may be nil
	leader       *node   // the leader according to preferred, used once it is connected; may be nil
}

// newNodes prepares a connection to each endpoint, but does not connect.
func newNodes(cfg Config) (*nodes, error) {
	creds := cfg.Credentials
	switch {
	case cfg.TLS != nil:
		creds = credentials.NewTLS(cfg.TLS)
	case creds == nil:
		creds = insecure.NewCredentials()
	}
	ns := &nodes{unary: cfg.Unary, creds: creds, token: newTokenCredentials(cfg), options: []grpc.DialOption{
		grpc.WithStaticStreamWindowSize(1 << 20), grpc.WithStaticConnWindowSize(1 << 20),
		grpc.WithReadBufferSize(wire.ReadBufferBytes),
		grpc.WithConnectParams(transport.ReconnectParams),
		transport.SentOption(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(transport.MaxMessageBytes)),
		// So a vanished host is noticed within 15 s even if no call waits for it.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second, PermitWithoutStream: true}),
	}}
	if !cfg.UseProxy {
		ns.options = append(ns.options, grpc.WithNoProxy())
	}
	ns.options = append(ns.options, cfg.DialOptions...)
	for _, addr := range cfg.Endpoints {
		n, err := ns.newNode(addr, "")
		if err != nil {
			return nil, errors.Join(err, ns.close())
		}
		ns.endpoints = append(ns.endpoints, n)
	}
	ns.configured, ns.resolver = len(ns.endpoints), newResolver(cfg, ns.resolved)
	return ns, nil
}

// localNodes returns the nodes for a client of a node in this process.
func localNodes(svc semav1.SemaClient) *nodes {
	return &nodes{local: true, endpoints: []*node{{addr: "this node", client: svc}}}
}

// newNode prepares a connection to an endpoint. If at is empty, gRPC chooses one of its addresses.
func (ns *nodes) newNode(endpoint, at string) (*node, error) {
	n, target, options := &node{addr: endpoint}, "passthrough:///", ns.options[:len(ns.options):len(ns.options)]
	if at == "" && strings.Contains(endpoint, "%") { // the zone must not be part of the authority
		at = endpoint
	}
	if at != "" {
		n.addr, target = at, addressOf(at).Scheme()+":///"
		options = append(options, grpc.WithResolvers(addressOf(at)))
	}
	var err error
	if n.conn, err = transport.NewConn(target+url.PathEscape(endpoint), ns.creds, append(options, ns.token.option(n.addr))...); err != nil {
		return nil, err
	}
	n.client = semav1.NewSemaClient(n.conn)
	if !ns.unary {
		n.stream = transport.NewStream(n.conn)
	}
	return n, nil
}

// pick returns the node to use next. It returns one that has failed this call only after all
// endpoints have: then a new round begins.
func (ns *nodes) pick(tried []*node) (n *node, newRound bool, err error) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	if ns.closed {
		return nil, false, sema.ErrClosed
	}
	if b := ns.leader; b != nil && b.connected() && !b.hungUntil.After(time.Now()) {
		ns.preferred, ns.leader = b, nil
	}
	if ns.preferred != nil && !ns.preferred.silent() && !slices.Contains(tried, ns.preferred) {
		return ns.preferred, false, nil
	}
	ns.resolver.refresh(len(tried) > 0)
	now := time.Now()
	var fallback *node // for the case that no node is usable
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
	switch {
	case n != nil:
		return n, false, nil
	case fallback != nil:
		return fallback, false, nil
	}
	return ns.endpoints[ns.nextEndpoint], true, nil
}

// pickFollower is pick for calls that any node answers without the leader, who has enough to do. So it comes last.
// The others are taken at random, in order that many clients spread over them.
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

// answers records that n works.
func (ns *nodes) answers(n *node) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	n.avoidUntil, n.hungUntil = time.Time{}, time.Time{}
}

// answered records that n works and, unless leader is empty, that it has forwarded the call there.
func (ns *nodes) answered(n *node, leader string) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	n.avoidUntil, n.hungUntil = time.Time{}, time.Time{}
	if ns.preferred == nil {
		ns.preferred = n
	}
	if leader == "" {
		ns.leader = nil
	} else if l := ns.find(leader); l != nil && l != ns.preferred {
		ns.leader = l
		l.conn.ConnectSoon()
	}
}

// failed makes another node the next one to use. If n could not be reached, or did not answer and
// hungFor is not zero, it is not used for a while.
func (ns *nodes) failed(n *node, unreachable bool, hungFor time.Duration) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.moveOn(n)
	now := time.Now()
	if unreachable {
		n.avoidUntil = now.Add(avoidFor)
	}
	if hungFor > 0 {
		n.hungUntil = now.Add(hungFor)
	}
}

// redirected switches from n to the leader that it has named, and reports whether to try that one
// at once.
func (ns *nodes) redirected(n *node, leader string) bool {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	ns.moveOn(n)
	l := ns.find(leader)
	if l == nil || l == n {
		return false
	}
	if !l.usable(time.Now()) {
		l.conn.ConnectSoon() // it is used once it is connected
		return false
	}
	ns.preferred = l
	return true
}

// moveOn makes sure that n is not the next node to use. ns.mu is held.
func (ns *nodes) moveOn(n *node) {
	if ns.preferred == n {
		ns.preferred = nil
	}
	if ns.leader == n {
		ns.leader = nil
	}
	if i := slices.Index(ns.endpoints, n); i >= 0 {
		ns.nextEndpoint = (i + 1) % len(ns.endpoints)
	}
}

// find returns the node for an address, and creates it if necessary. It returns nil if the address
// is invalid, which is possible as it comes from the network. ns.mu is held.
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
	if ns.closed || ns.local || !validAddr(addr) {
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

// dropHinted closes the oldest hinted connection that is not in use. ns.mu is held.
func (ns *nodes) dropHinted() {
	for i, n := range ns.hinted {
		if n != ns.preferred && n != ns.leader {
			ns.hinted = slices.Delete(ns.hinted, i, i+1)
			ns.closeLater(n)
			return
		}
	}
}

// closeLater closes the connection to a node that is no longer an endpoint. Calls on it are retried
// elsewhere. It does not wait: if a machine has vanished, gRPC takes seconds to close the
// connection. ns.mu is held.
func (ns *nodes) closeLater(n *node) { ns.closing.Go(func() { _ = n.close() }) }

// close closes all connections, which ends the calls on them. It may be called more than once.
func (ns *nodes) close() error {
	ns.mu.Lock()
	all := slices.Concat(ns.endpoints, ns.hinted)
	ns.endpoints, ns.hinted, ns.closed = nil, nil, true
	ns.mu.Unlock()
	ns.resolver.close()
	ns.closing.Wait()
	var errs []error
	for _, n := range all {
		if n.conn != nil {
			errs = append(errs, n.close())
		}
	}
	return errors.Join(errs...)
}
