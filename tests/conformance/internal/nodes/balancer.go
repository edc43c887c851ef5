//go:build linux

package nodes

import (
	"context"
	"net"
	"slices"
	"sync"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// Balancer is a round-robin TCP load balancer in front of the proxies of the nodes, whose faults therefore still apply.
// It has no health checks: it skips a node only if its proxy refuses the connection.
type Balancer struct {
	// Proxy carries all traffic between the client under test and the balancer.
	Proxy *proxy.Proxy

	mu       sync.Mutex
	rotation []*Node           // the first one gets the next connection
	accepted []protocol.Micros // the time of each connection, in order
}

func startBalancer(nodes []*Node) (*Balancer, error) {
	b := &Balancer{rotation: slices.Clone(nodes)}
	var err error
	if b.Proxy, err = proxy.Listen(loopback.FreeAddr(), b.dial); err != nil {
		return nil, err
	}
	return b, nil
}

// Rotate sends new connections to the given nodes in turn, starting with the first. Open connections are not affected.
func (b *Balancer) Rotate(first *Node, others ...*Node) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rotation = append([]*Node{first}, others...)
}

// AcceptedBefore returns the number of connections that arrived before the given time.
func (b *Balancer) AcceptedBefore(t protocol.Micros) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	count, _ := slices.BinarySearch(b.accepted, t)
	return count
}

func (b *Balancer) dial(ctx context.Context) (conn net.Conn, err error) {
	for _, n := range b.advance() {
		if conn, err = new(net.Dialer).DialContext(ctx, "tcp", n.Proxy.Addr()); err == nil {
			break
		}
	}
	return conn, err
}

// advance returns the nodes in the order in which to try them for one connection.
func (b *Balancer) advance() []*Node {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.accepted = append(b.accepted, protocol.Now())
	order := b.rotation
	b.rotation = slices.Concat(order[1:], order[:1])
	return order
}
