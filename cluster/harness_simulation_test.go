package cluster_test

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testkit/memdisk"
	"github.com/semanode/sema/internal/testkit/memnet"
)

// simulate runs test in virtual time, in parallel with other tests. The test cannot have subtests;
// use runSimulated for each of them instead.
//
// Virtual time advances only while every goroutine of the test is blocked on a channel or a timer.
// A busy machine or a slow disk therefore cannot cause a timeout, but a loop that never blocks
// stops the clock. Scheduling and Raft's random timeouts still differ between runs.
func simulate(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	inVirtualTime(t, test)
}

// runSimulated runs test as a subtest with [simulate].
func runSimulated(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { simulate(t, test) })
}

// inVirtualTime is like [simulate], but does not mark the test as parallel. It panics if the test
// hangs or leaks a goroutine.
func inVirtualTime(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		hung := time.AfterFunc(15*time.Minute, func() { panic(t.Name() + " is still running after 15 minutes of virtual time") })
		t.Cleanup(func() {
			hung.Stop()
			time.Sleep(time.Minute) // The clock stops when the test returns, so let sleeping goroutines exit.
		})
		test(t)
	})
}

// simulatedLoopback is an in-memory network that looks like TCP on 127.0.0.1. Nodes check the
// address type, for example before they accept a token without TLS.
type simulatedLoopback struct{ host *memnet.Host }

func newSimulatedLoopback() simulatedLoopback {
	network := memnet.New(memnet.Latency{Min: 100 * time.Microsecond, Max: 500 * time.Microsecond}, rand.Uint64())
	return simulatedLoopback{network.Host("127.0.0.1", new(gate.Gate))}
}

func (n simulatedLoopback) Listen(ctx context.Context, addr string) (net.Listener, error) {
	lis, err := n.host.Listen(ctx, addr)
	if err != nil {
		return nil, err
	}
	return loopbackListener{lis}, nil
}

func (n simulatedLoopback) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.host.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return loopbackConn{conn}, nil
}

type loopbackListener struct{ net.Listener }

func (l loopbackListener) Addr() net.Addr { return tcpAddr(l.Listener.Addr()) }

func (l loopbackListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return loopbackConn{conn}, nil
}

type loopbackConn struct{ net.Conn }

func (c loopbackConn) LocalAddr() net.Addr  { return tcpAddr(c.Conn.LocalAddr()) }
func (c loopbackConn) RemoteAddr() net.Addr { return tcpAddr(c.Conn.RemoteAddr()) }

func tcpAddr(addr net.Addr) net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr.String()))
}

// syncLatency is the duration of a write to a simulatedDisk. It lets commands accumulate into
// batches, as on a real disk.
const syncLatency = 500 * time.Microsecond

// A simulatedDisk is an in-memory disk that survives restarts of its node.
type simulatedDisk struct {
	memdisk.Disk
	stalled gate.Gate
}

func newSimulatedDisk() *simulatedDisk {
	d := new(simulatedDisk)
	d.SetLatency(0, syncLatency)
	d.SetGate(func(<-chan struct{}) { d.stalled.Pass(nil) })
	return d
}

func (d *simulatedDisk) open() (host.Disk, error) {
	handle, err := d.Open()
	if err != nil {
		return nil, err
	}
	return stallingHandle{handle, &d.stalled}, nil
}

// stall blocks every operation until resume is called. Unlike [memdisk.Disk.Stall], it also blocks
// Close, and nothing interrupts the blocked operations, as with a hung system call.
func (d *simulatedDisk) stall() (resume func()) {
	d.stalled.Shut()
	return d.stalled.Open
}

type stallingHandle struct {
	host.Disk
	stalled *gate.Gate
}

func (h stallingHandle) Close() error {
	h.stalled.Pass(nil)
	return h.Disk.Close()
}

// virtualClock implements [host.Clock] with the clock of the synctest bubble.
type virtualClock struct{ start time.Time }

func (c virtualClock) Raw() time.Duration       { return time.Since(c.start) }
func (c virtualClock) Monotonic() time.Duration { return time.Since(c.start) }
func (c virtualClock) Wall() time.Time          { return time.Now().Round(0) }
