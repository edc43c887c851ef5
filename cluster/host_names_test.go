package cluster_test

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testutil"
)

// namedNetwork resolves every host name to the simulated machine. Its listeners report ip as their address.
type namedNetwork struct {
	host.Network
	ip string
}

func withHost(addr, host string) string {
	_, port, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(host, port)
}

func (n namedNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.Network.Dial(ctx, withHost(addr, "127.0.0.1"))
}

func (n namedNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	lis, err := n.Network.Listen(ctx, withHost(addr, "127.0.0.1"))
	if err != nil {
		return nil, err
	}
	return resolvedListener{lis, net.ParseIP(n.ip)}, nil
}

type resolvedListener struct {
	net.Listener
	ip net.IP
}

func (l resolvedListener) Addr() net.Addr {
	return &net.TCPAddr{IP: l.ip, Port: l.Listener.Addr().(*net.TCPAddr).Port}
}

// withNamedPeers is like withNewConfig for three nodes on a host whose name resolves to ip.
func withNamedPeers(t *testing.T, name, ip string, test func(t *testing.T, h *harness)) {
	peers := threePeers()
	for i := range peers {
		peers[i].Addr = withHost(peers[i].Addr, name)
	}
	withNewConfig(t, peers, func(t *testing.T, h *harness) {
		for _, p := range peers {
			h.configure(p.ID, func(cfg *cluster.Config) {
				cfg.Insecure = true
				cfg.Host.Network = namedNetwork{cfg.Host.Network, ip}
			})
		}
		test(t, h)
	})
}

func TestHostNameOnLoopbackIsReported(t *testing.T) {
	for _, c := range []struct {
		name, ip string
		warns    bool
	}{
		{"app", "127.0.1.1", true},
		{"app", "::1", true},
		{"app", "192.0.2.1", false},
		{"localhost", "127.0.0.1", false},
		{"127.0.1.1", "127.0.1.1", false},
	} {
		t.Run(c.name+" at "+c.ip, func(t *testing.T) {
			withNamedPeers(t, c.name, c.ip, func(t *testing.T, h *harness) {
				h.startAll().closeAll()
				if warns := strings.Contains(h.logs.String(), "WARN host name resolves to a loopback"); warns != c.warns {
					t.Fatalf("got a warning: %t, want %t", warns, c.warns)
				}
				if c.warns {
					h.awaitLog("address=app:7001 listening=" + net.JoinHostPort(c.ip, "7001"))
				}
			})
		})
	}
}

func TestRejoinedNodeKeepsItsHostName(t *testing.T) {
	for name, c := range map[string]struct{ raftAddr, want string }{
		"as in the peers": {"app:7003", "app:7003"},
		"moved":           {"app:7004", "192.0.2.1:7004"},
	} {
		t.Run(name, func(t *testing.T) {
			withNamedPeers(t, "app", "192.0.2.1", func(t *testing.T, h *harness) {
				h.startAll().loseDisk("n3")
				testutil.Must(t, localClient(t, h.leader()).RemoveNode(testContext(t), "n3", false))
				testutil.Must(t, h.start("n3").WaitReady(testContext(t)))
				h.awaitVoters("n1", "n2", "n3")

				node := h.restartWith("n3", func(cfg *cluster.Config) { cfg.RaftAddr = c.raftAddr })
				if got := node.RaftAdvertise(); got != c.want {
					t.Errorf("the node advertises %s, want %s", got, c.want)
				}
			})
		})
	}
}
