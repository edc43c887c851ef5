package memnet_test

import (
	"net"
	"testing"

	"golang.org/x/net/nettest"

	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
)

// Go's own tests for implementations of net.Conn, in real time.
func TestNetConnConformance(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	nettest.TestConn(t, func() (c1, c2 net.Conn, stop func(), err error) {
		n := memnet.New(memnet.Latency{}, 1)
		c1, c2 = connect(t, n.Host("a", new(gate.Gate)), n.Host("b", new(gate.Gate)), "b:1")
		return c1, c2, func() { _ = n.Close() }, nil
	})
}
