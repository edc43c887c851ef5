// Package nodeconn provides a gRPC connection that detects an unresponsive node even while TCP reports
// no error.
package nodeconn

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema/internal/failpoint"
	"github.com/semanode/sema/transport/semav1"
)

const (
	// checkInterval is how often a connection with pending calls is checked.
	checkInterval = 350 * time.Millisecond
	// checksPerProbe is the number of checks between two probes of a silent node, about one second.
	// Queued waiters are silent for a long time, so they must not cause more probes. A new call
	// triggers a probe at the next check.
	checksPerProbe = 3
	// minProbeTimeout and maxProbeTimeout bound how long a probed node has to send any byte.
	minProbeTimeout, maxProbeTimeout = 400 * time.Millisecond, 2 * time.Second
	// connectTimeout is how long a call waits for a connection before it fails and can try another
	// node.
	connectTimeout = 500 * time.Millisecond
)

// Conn is a gRPC connection that closes itself when its node stops responding. TCP does not promptly
// report a vanished machine, a stopped process or a network that drops packets. While calls are pending
// and no data arrives, Conn therefore probes the node's health service, which requires no permission.
// If still no data arrives, it closes the connection. Pending calls then fail as if the node had
// crashed, and gRPC reconnects as soon as the node responds.
//
// Any received byte counts as a sign of life, including part of a large response. Conn runs one
// goroutine while calls are pending.
type Conn struct {
	*grpc.ClientConn
	maxWait func(context.Context) time.Duration // see New
	life    context.Context                     // canceled by Close
	end     context.CancelFunc

	current      atomic.Pointer[watchedConn] // the open connection, once it has received data; otherwise nil
	received     atomic.Uint64               // number of reads that returned data
	silent       atomic.Bool                 // closed as unresponsive, and no data has arrived since
	probeTimeout atomic.Int64                // a time.Duration
	calls        atomic.Int64                // pending calls, excluding those of multiplexed
	started      atomic.Uint64               // total number of such calls
	multiplexed  atomic.Pointer[PendingFunc] // see Watch
	checking     atomic.Bool                 // the goroutine is running
	doubted      atomic.Bool                 // Doubt was called since the last check

	mu      sync.Mutex // serializes starting the goroutine with Close
	wg      sync.WaitGroup
	trusted context.Context // canceled and replaced by Doubt
	doubt   context.CancelFunc

	lastReset time.Time // when ConnectSoon last reset the backoff; guarded by mu
}

// A PendingFunc returns the number of pending calls, and a counter that increases with each new call.
type PendingFunc func() (calls int, started uint64)

// New prepares a connection, as [grpc.NewClient] does. If maxWait is not nil, it returns how long a
// call with the given context may wait for the connection. Zero selects the default of 0.5 s.
func New(target string, creds credentials.TransportCredentials, maxWait func(context.Context) time.Duration,
	options ...grpc.DialOption) (*Conn, error) {
	c := &Conn{maxWait: maxWait}
	c.probeTimeout.Store(int64(minProbeTimeout))
	var err error
	options = append([]grpc.DialOption{grpc.WithTransportCredentials(watchingCreds{creds, c})}, options...)
	c.ClientConn, err = grpc.NewClient(target, options...)
	if err != nil {
		return nil, err
	}
	c.life, c.end = context.WithCancel(context.Background())
	c.trusted, c.doubt = context.WithCancel(c.life)
	return c, nil
}

// Doubt signals that the node may be down. Calls that are waiting for a connection fail. If the node is
// still silent at the next check, it is probed immediately with half the usual timeout.
func (c *Conn) Doubt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.doubted.Store(true)
	c.doubt()
	c.trusted, c.doubt = context.WithCancel(c.life)
}

// HangUp signals that the node is down. Pending calls fail, and gRPC reconnects as soon as the node
// responds.
func (c *Conn) HangUp() {
	if conn := c.current.Load(); conn != nil {
		c.closeSilent(conn)
		Check(c)
	}
}

func (c *Conn) closeSilent(conn *watchedConn) {
	c.silent.Store(true)
	_ = conn.Close() // gRPC notices through its failed read
}

// Close closes the connection and cancels pending calls. It is idempotent.
func (c *Conn) Close() error {
	c.mu.Lock()
	c.end()
	c.mu.Unlock()
	err := c.ClientConn.Close()
	c.wg.Wait()
	if status.Code(err) == codes.Canceled { // already closed
		return nil
	}
	return err
}

// Silent reports whether the connection was closed as unresponsive, and no data has arrived since.
func (c *Conn) Silent() bool { return c.silent.Load() }

// Ready reports whether a call can be sent at once.
func (c *Conn) Ready() bool { return !c.Silent() && c.GetState() == connectivity.Ready }

// Invoke implements [grpc.ClientConnInterface].
func (c *Conn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	if err := c.connect(ctx); err != nil {
		return err
	}
	c.begin()
	defer c.calls.Add(-1)
	return c.ClientConn.Invoke(ctx, method, args, reply, opts...)
}

// NewStream implements [grpc.ClientConnInterface]. The stream counts as a pending call until ctx is
// done.
func (c *Conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if err := c.connect(ctx); err != nil {
		return nil, err
	}
	if method != semav1.Sema_Exchange_FullMethodName { // the calls on this stream are counted through Watch
		c.begin()
		context.AfterFunc(ctx, func() { c.calls.Add(-1) })
	}
	return c.ClientConn.NewStream(ctx, desc, method, opts...)
}

// connect waits until the connection is established or has failed. If the call gives up first, gRPC
// keeps connecting for later calls. If the last attempt failed, connect starts another but does not
// wait for it, so that the caller can try a different node.
func (c *Conn) connect(ctx context.Context) error {
	if c.current.Load() != nil {
		return nil
	}
	limit := connectTimeout
	if c.maxWait != nil {
		if d := c.maxWait(ctx); d != 0 {
			limit = d
		}
	}
	return Connect(ctx, c, limit)
}

// Connect is like connect, but waits for at most limit. It is not a method, because [Conn] is part
// of an exported type.
func Connect(ctx context.Context, c *Conn, limit time.Duration) error {
	if c.current.Load() != nil {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c.mu.Lock()
	trusted := c.trusted
	c.mu.Unlock()
	defer context.AfterFunc(trusted, cancel)()
	for {
		state := c.GetState()
		switch state {
		case connectivity.Idle:
			c.Connect()
		case connectivity.Connecting:
		case connectivity.TransientFailure:
			c.ConnectSoon()
			return nil
		default:
			return nil
		}
		if !c.WaitForStateChange(waiting, state) {
			if ctx.Err() != nil {
				return status.FromContextError(ctx.Err()).Err()
			}
			return status.Error(codes.Unavailable, "timed out waiting for a connection")
		}
	}
}

func (c *Conn) begin() {
	c.calls.Add(1)
	c.started.Add(1)
	Check(c)
}

// Watch registers a function that counts the calls that are multiplexed on one stream, which c cannot
// see. The caller must call [Check] whenever it starts such a call. Watch is not a method, because
// [Conn] is part of an exported type.
func Watch(c *Conn, multiplexed PendingFunc) { c.multiplexed.Store(&multiplexed) }

// Check starts the goroutine that monitors the connection, unless it is already running. The new call
// must already be counted as pending, or the goroutine could exit without seeing it.
func Check(c *Conn) {
	if c.checking.Load() || !c.checking.CompareAndSwap(false, true) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.Err() == nil {
		c.wg.Go(c.run)
	}
}

// pending is the [PendingFunc] for all calls on the connection.
func (c *Conn) pending() (calls int, started uint64) {
	calls, started = int(c.calls.Load()), c.started.Load()
	if multiplexed := c.multiplexed.Load(); multiplexed != nil {
		open, last := (*multiplexed)()
		calls, started = calls+open, started+last
	}
	return calls, started
}

// run monitors the connection until no calls are pending. It counts checks instead of measuring time,
// so that a process that was paused does not conclude that its nodes are dead.
func (c *Conn) run() {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	c.doubted.Store(false)
	received, probedAt := c.received.Load(), uint64(0) // probedAt is the value of started at the last probe
	for since := checksPerProbe; ; {                   // checks since the last probe
		c.calibrate()
		select {
		case <-c.life.Done():
			return
		case <-ticker.C:
		}
		calls, started := c.pending()
		state := c.GetState()
		// If the state is Ready, gRPC has not noticed the close yet.
		lost := c.silent.Load() && (state == connectivity.Idle || state == connectivity.Ready)
		if lost {
			c.Connect() // gRPC keeps retrying after the first attempt
		}
		if calls == 0 && !lost {
			c.checking.Store(false)
			if calls, _ = c.pending(); calls == 0 || !c.checking.CompareAndSwap(false, true) {
				return
			}
		}
		since++
		now, current := c.received.Load(), c.current.Load()
		if now != received || calls == 0 || current == nil || failpoint.On(failpoint.SilentNodes) {
			received = now
			continue
		}
		timeout := time.Duration(c.probeTimeout.Load())
		if c.doubted.Swap(false) {
			timeout /= 2
		} else if since < checksPerProbe && started == probedAt {
			continue
		}
		if probedAt, since = started, 0; !c.probe(timeout) {
			c.closeSilent(current)
		}
	}
}

// calibrate probes a node whose handshake was slow, once per connection. The node may only have been
// starting up. Without this probe it would keep its long timeout until it first goes silent, which is
// when the timeout matters.
func (c *Conn) calibrate() {
	conn := c.current.Load()
	if conn == nil || !conn.slowHandshake.Swap(false) || failpoint.On(failpoint.SilentNodes) {
		return
	}
	if !c.probe(time.Duration(c.probeTimeout.Load())) {
		c.closeSilent(conn)
	}
}

// probe sends a health check and reports whether the node is alive. If the check overran its timeout,
// this process was probably paused and a response may be waiting to be read, so probe tries again.
//
// A fast response lowers the timeout of later probes, because the node may have been busy or paused
// when the connection was established.
func (c *Conn) probe(timeout time.Duration) bool {
	received := c.received.Load()
	for {
		began := time.Now()
		ctx, cancel := context.WithTimeout(c.life, timeout)
		_, err := healthv1.NewHealthClient(c.ClientConn).Check(ctx, &healthv1.HealthCheckRequest{})
		cancel()
		if err == nil { // a probe takes one round trip, and a handshake at least two
			c.probeTimeout.Store(min(c.probeTimeout.Load(), int64(max(minProbeTimeout, 8*time.Since(began)))))
		}
		if status.Code(err) != codes.DeadlineExceeded || c.received.Load() != received {
			return true // the node is alive, or gRPC has already detected the failure
		}
		if time.Since(began) < timeout*5/4 {
			return false
		}
	}
}
