//go:build linux

package conformance

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/judge"
)

// balancer is a round-robin TCP load balancer without health checks. Unlike a nodes.Balancer, it serves only one client,
// so that its connections show which nodes that client has reached.
type balancer struct {
	proxy      *proxy.Proxy
	endpoints  []string
	meter      *meter
	forwarding sync.WaitGroup

	mu          sync.Mutex
	node        int  // of the last connection
	rotating    bool // until then, all connections go to one node
	connections []judge.Connection
}

// dial selects no node before the first byte of a request. A client's attempts at HTTP/2 then take no turn if the proxy
// rejects them. Otherwise they would soon reach a failed node, and leave no case to judge.
func (b *balancer) dial(ctx context.Context) (net.Conn, error) {
	near, far := net.Pipe()
	b.forwarding.Go(func() { b.forward(ctx, far) })
	return near, nil
}

// forward connects a client to the next node until either closes the connection, which is also how it reports errors.
func (b *balancer) forward(ctx context.Context, client net.Conn) {
	defer client.Close()
	requests := bufio.NewReader(client)
	if _, err := requests.Peek(1); err != nil {
		return
	}
	node, err := new(net.Dialer).DialContext(ctx, "tcp", b.endpoints[b.selectNode()])
	if err != nil {
		return
	}
	b.forwarding.Go(func() {
		defer node.Close()
		_, _ = io.Copy(node, requests)
	})
	_, _ = io.Copy(client, node)
}

func (b *balancer) close() {
	b.proxy.Close()
	b.forwarding.Wait()
}

func (b *balancer) selectNode() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.rotating {
		b.node = (b.node + 1) % len(b.endpoints)
	}
	b.connections = append(b.connections, judge.Connection{At: b.meter.now(), Node: b.node})
	return b.node
}

func (b *balancer) forwarded() []judge.Connection {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.connections)
}

// caseClient is the client of a schedule.Acquisition.
type caseClient struct {
	*client
	balancer *balancer // nil if the client has the addresses of all nodes
}

// openBalanced opens a client whose only endpoint is a new balancer. Until startRotation, that selects the given node,
// so that the acquire reaches it however many connections the client opens first.
func (s *subject) openBalanced(node int) caseClient {
	b := &balancer{endpoints: s.cluster.Endpoints(), meter: s.run.meter, node: node}
	var err error
	b.proxy, err = proxy.Listen(loopback.FreeAddr(), b.dial)
	s.must(err)
	if s.config.RejectHTTP2 {
		b.proxy.RejectHTTP2()
	}
	s.balancers = append(s.balancers, b)
	return caseClient{client: s.open(s.driver, []string{b.proxy.Addr()}), balancer: b}
}

func (c caseClient) startRotation() {
	if b := c.balancer; b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.rotating = true
	}
}

// adapt makes a finding of the property fairness or noNeedlessLoss allow for the choices of the client's balancer.
func (c caseClient) adapt(f finding) finding {
	if c.balancer == nil {
		return f
	}
	adapted := finding{property: balancedLoss}
	if f.property == fairness {
		adapted.property = balancedFairness
	}
	adapted.applies = func(m judge.Measurements) bool {
		m.Balanced = c.balancer.forwarded()
		return f.applies(m)
	}
	if f.violation != nil {
		adapted.violation = fmt.Errorf("%w\nIts load balancer selected %v", f.violation, c.balancer.forwarded())
	}
	return adapted
}
