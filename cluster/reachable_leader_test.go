package cluster_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/server/raftport"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire/semav1"
)

// forwardingFault is a node's network that can break the connections on which that node forwards calls. Raft's
// connections keep working.
type forwardingFault struct {
	host.Network
	mode atomic.Value // "", "fails" or "hangs"

	mu    sync.Mutex
	conns []net.Conn
}

func (f *forwardingFault) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := f.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &forwardingConn{Conn: conn, fault: f}, nil
}

func (f *forwardingFault) set(mode string) {
	f.mode.Store(mode)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, conn := range f.conns {
		if mode == "fails" {
			conn.Close()
		}
	}
}

type forwardingConn struct {
	net.Conn
	fault    *forwardingFault
	forwards atomic.Bool
	hung     atomic.Bool // it has lost data, so it never recovers
}

func (c *forwardingConn) Write(b []byte) (int, error) {
	const kindOffset = len("SEMA") + 1 // in the hello
	if bytes.HasPrefix(b, []byte("SEMA")) && raftport.StreamKind(b[kindOffset]) == raftport.GRPCStream {
		c.forwards.Store(true)
		c.fault.mu.Lock()
		c.fault.conns = append(c.fault.conns, c.Conn)
		c.fault.mu.Unlock()
	}
	if !c.forwards.Load() {
		return c.Conn.Write(b)
	}
	mode := c.fault.mode.Load()
	if mode == "fails" {
		return 0, errors.New("connection reset")
	}
	if mode == "hangs" || c.hung.Load() {
		c.hung.Store(true)
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// withForwardingFaults runs a test for each way in which the forwarding of a follower can break.
func withForwardingFaults(t *testing.T, test func(t *testing.T, h *harness, follower *cluster.Node, setBroken func(bool))) {
	for _, mode := range []string{"fails", "hangs"} {
		runSimulated(t, "connection "+mode, func(t *testing.T) {
			faults := map[string]*forwardingFault{}
			h := startHarness(t, 3, func(c *cluster.Config) {
				faults[c.ID] = &forwardingFault{Network: c.Host.Network}
				c.Host.Network = faults[c.ID]
				c.ElectionTimeout = 10 * time.Second // it must not delay the detection
			})
			follower := h.follower()
			time.Sleep(5 * time.Second)
			test(t, h, follower, func(broken bool) {
				if broken {
					faults[follower.ID()].set(mode)
				} else {
					faults[follower.ID()].set("")
				}
			})
		})
	}
}

func (h *harness) probeFindsLeader(n *cluster.Node) bool {
	_, leader := h.httpStatuses("", n, "GET", "/v1/get?name=a&stale", "")
	return leader != "none"
}

func TestFollowerReportsNoLeaderWhileItCannotForward(t *testing.T) {
	withForwardingFaults(t, func(t *testing.T, h *harness, follower *cluster.Node, setBroken func(bool)) {
		health := healthv1.NewHealthClient(h.dialGRPC(follower))
		wantEverywhere := func(want bool) {
			t.Helper()
			response, err := health.Check(t.Context(), &healthv1.HealthCheckRequest{Service: semav1.Sema_ServiceDesc.ServiceName})
			testutil.Must(t, err)
			serving := response.GetStatus() == healthv1.HealthCheckResponse_SERVING
			probed := h.probeFindsLeader(follower)
			if ready := len(follower.Unready()) == 0; serving != want || probed != want || ready != want {
				t.Fatalf("got the leader in probes: %t, serving: %t, ready: %t; want %t", probed, serving, ready, want)
			}
		}
		for range 40 { // an idle follower keeps its leader
			time.Sleep(300 * time.Millisecond)
			wantEverywhere(true)
		}

		term := follower.Term()
		setBroken(true)
		time.Sleep(2300 * time.Millisecond)
		if h.probeFindsLeader(follower) {
			t.Error("the follower still reports a leader after 2.3s")
		}
		time.Sleep(7 * time.Second) // readiness waits for a Raft heartbeat, and for two more polls
		for range 40 {
			wantEverywhere(false)
			time.Sleep(300 * time.Millisecond)
		}
		if follower.Leader().ID == "" || follower.Term() != term {
			t.Error("the fault has also affected Raft")
		}
		if got := strings.Count(h.logs.String(), "cannot forward requests"); got != 1 {
			t.Errorf("the fault was logged %d times, want once", got)
		}

		setBroken(false)
		time.Sleep(4 * time.Second) // a dial that hangs takes 2s to time out
		wantEverywhere(true)
	})
}

func TestHeartbeatsReportThatAFollowerCannotForward(t *testing.T) {
	withForwardingFaults(t, func(t *testing.T, h *harness, follower *cluster.Node, setBroken func(bool)) {
		acquire(t, h.leader(), "a", "holder", time.Hour)
		body := strings.NewReader(`{"name": "a", "wait": "1m"}`)
		request, err := http.NewRequestWithContext(t.Context(), "POST", "http://"+follower.GRPCAddr()+"/v1/acquire", body)
		testutil.Must(t, err)
		request.Header.Set("Sema-Heartbeat", "1")
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return h.network.Dial(ctx, addr) }
		response, err := (&http.Transport{DialContext: dial}).RoundTrip(request)
		testutil.Must(t, err)
		defer response.Body.Close()

		lines := bufio.NewScanner(response.Body)
		if lines.Scan(); lines.Text() != `{"leader":true}` {
			t.Fatalf("the first line is %q, want a heartbeat with a leader", lines.Text())
		}
		setBroken(true)
		for range 3 {
			lines.Scan()
		}
		if lines.Text() != `{"leader":false}` {
			t.Errorf("the third line after the fault is %q, want a heartbeat without a leader", lines.Text())
		}
	})
}

// The Go client needs no probe for this, because the follower ends a wait that it can no longer forward.
func TestGoWaiterKeepsItsPositionIfItsFollowerCannotForward(t *testing.T) {
	withForwardingFaults(t, func(t *testing.T, h *harness, follower *cluster.Node, setBroken func(bool)) {
		leader := h.leader()
		acquire(t, leader, "a", "holder", time.Hour)
		granted := make(chan string, 2)
		wait := func(owner string, endpoints ...string) {
			c := h.connect(client.Config{Endpoints: endpoints})
			go func() {
				if _, err := c.Lock(t.Context(), "a", client.LockOptions{Owner: owner}); err == nil {
					granted <- owner
				}
			}()
			time.Sleep(time.Second)
		}
		wait("first", follower.GRPCAddr(), leader.GRPCAddr())
		wait("second", leader.GRPCAddr())
		setBroken(true)
		time.Sleep(20 * time.Second)
		testutil.Must(t, leader.Release(t.Context(), "a"))
		if got := testutil.Receive(t, "a grant", granted); got != "first" {
			t.Errorf("the %s waiter got the lock", got)
		}
	})
}
