//go:build linux

package nodes

import (
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/httpproxy"
)

// HTTPBalancer is a round-robin HTTP load balancer in front of the proxies of the nodes. Their faults therefore apply to
// its requests, but not to its health checks or to its handshakes with the client.
type HTTPBalancer struct {
	front    *proxy.Proxy // applies Config.RejectHTTP2
	balancer *httpproxy.Balancer
}

// HTTPBalancer returns the HTTP load balancer. It is nil unless [Config.HTTPBalancer] is set.
func (c *Cluster) HTTPBalancer() *HTTPBalancer { return c.httpBalancer }

func (c *Cluster) addHTTPBalancer(cfg Config) error {
	balancer, err := httpproxy.ListenAndBalance(loopback.FreeAddr(), backendsOf(c.nodes))
	if err != nil {
		return err
	}
	front, err := proxy.ListenAndRecord(loopback.FreeAddr(), balancer.Addr())
	if err != nil {
		balancer.Close()
		return err
	}
	if cfg.RejectHTTP2 {
		front.RejectHTTP2()
	}
	c.httpBalancer = &HTTPBalancer{front: front, balancer: balancer}
	for _, n := range c.nodes {
		n.advertised = front.Addr()
	}
	return nil
}

// Rotate sends new requests to the given nodes in turn, starting with the first. Open streams are not affected.
func (b *HTTPBalancer) Rotate(first *Node, others ...*Node) {
	rotation := append([]*Node{first}, others...)
	b.balancer.Rotate(backendsOf(rotation))
}

func (b *HTTPBalancer) close() {
	b.front.Close()
	b.balancer.Close()
}

func backendsOf(nodes []*Node) []httpproxy.Backend {
	var backends []httpproxy.Backend
	for _, n := range nodes {
		backends = append(backends, httpproxy.Backend{Addr: n.Proxy.Addr(), HealthURL: "http://" + n.metricsAddr + "/livez"})
	}
	return backends
}
