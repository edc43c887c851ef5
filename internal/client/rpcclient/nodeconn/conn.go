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
	"google.golang.org/grpc/status"

	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// ErrSilent ends the calls to a node that does not respond to a probe.
var ErrSilent = status.Error(codes.Unavailable, "the node does not respond")

// Conn is a gRPC connection whose calls fail when its node stops responding. TCP does not promptly
// report a vanished machine, a stopped process or a network that drops packets. While calls are pending
// and no data arrives, Conn therefore probes the node's health service, which requires no permission.
// If still no data arrives, the pending calls fail as if the node had crashed. Conn closes the
// connection a few seconds later, or as soon as another call needs it (but see [KeepIfSilent]), and gRPC then reconnects.
//
// A busy node differs from a frozen one in that it responds late. Conn then keeps the connection, and
// probes later and with a longer timeout until the node responds quickly again; see [latency].
//
// Any received byte counts as a sign of life, including part of a large response. Conn runs one
// goroutine while calls are pending.
type Conn struct {
	*grpc.ClientConn
	maxWait func(context.Context) time.Duration // see New
	life    context.Context                     // canceled by Close
	end     context.CancelFunc

	current     atomic.Pointer[watchedConn] // the open connection, once it has received data; otherwise nil
	received    atomic.Uint64               // number of reads that returned data
	silent      atomic.Bool                 // found unresponsive, and no data has arrived since
	calls       atomic.Int64                // pending calls, excluding those of multiplexed
	started     atomic.Uint64               // total number of such calls
	multiplexed atomic.Pointer[PendingFunc] // see Watch
	checking    atomic.Bool                 // the goroutine is running
	doubted     atomic.Bool                 // Doubt was called since the last check
	remeasure   atomic.Bool                 // see Remeasure

	latency          latency
	keepIfSilent     bool         // see KeepIfSilent
	firstByteTimeout atomic.Int64 // a time.Duration, or 0; see RedialIfSilent

	proxied     chan struct{} // see Proxied
	proxiedOnce sync.Once

	mu         sync.Mutex // serializes starting the goroutine with Close
	wg         sync.WaitGroup
	trusted    context.Context // canceled and replaced by Doubt
	doubt      context.CancelFunc
	responsive context.Context // canceled and replaced by giveUpCalls
	giveUp     context.CancelFunc

	nextReset time.Time // when ConnectSoon may next reset the backoff; guarded by mu
}

// New prepares a connection, as [grpc.NewClient] does. If maxWait is not nil, it returns how long a
// call with the given context may wait for the connection. Zero selects the default of 0.5 s.
func New(target string, creds credentials.TransportCredentials, maxWait func(context.Context) time.Duration,
	options ...grpc.DialOption) (*Conn, error) {
	c := &Conn{maxWait: maxWait, proxied: make(chan struct{})}
	var err error
	options = append([]grpc.DialOption{grpc.WithTransportCredentials(watchingCreds{creds, c}), wire.CodecOption()}, options...)
	c.ClientConn, err = grpc.NewClient(target, options...)
	if err != nil {
		return nil, err
	}
	c.life, c.end = context.WithCancel(context.Background())
	c.trusted, c.doubt = context.WithCancel(c.life)
	c.responsive, c.giveUp = context.WithCancel(context.Background())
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

// giveUpCalls marks the node as silent and makes the pending calls fail, but leaves the connection open.
func (c *Conn) giveUpCalls(conn *watchedConn) {
	if failpoint.On(failpoint.ProbeLoop) {
		c.closeSilent(conn)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.silent.Store(true)
	c.giveUp()
	c.responsive, c.giveUp = context.WithCancel(context.Background())
}

func (c *Conn) closeSilent(conn *watchedConn) {
	if c.current.Load() == conn { // otherwise its successor may already be working
		c.silent.Store(true)
	}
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

// Silent reports whether the node was found unresponsive, and no data has arrived since.
func (c *Conn) Silent() bool { return c.silent.Load() }

// Ready reports whether a call can be sent at once.
func (c *Conn) Ready() bool { return !c.Silent() && c.GetState() == connectivity.Ready }

// Invoke implements [grpc.ClientConnInterface].
func (c *Conn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	if err := c.connect(ctx); err != nil {
		return err
	}
	ctx, done := c.whileResponsive(ctx)
	defer done()
	c.begin()
	defer c.calls.Add(-1)
	return explain(ctx, c.ClientConn.Invoke(ctx, method, args, reply, opts...))
}

// NewStream implements [grpc.ClientConnInterface]. The stream counts as a pending call until ctx is
// done or the stream has ended.
func (c *Conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if err := c.connect(ctx); err != nil {
		return nil, err
	}
	ctx, done := c.whileResponsive(ctx)
	context.AfterFunc(ctx, done)
	if method != semav1.Sema_Exchange_FullMethodName { // the calls on this stream are counted through Watch
		c.begin()
		context.AfterFunc(ctx, func() { c.calls.Add(-1) })
	}
	st, err := c.ClientConn.NewStream(ctx, desc, method, opts...)
	if err != nil {
		done()
		return nil, explain(ctx, err)
	}
	return &stream{st, ctx, done}, nil
}

// KeepIfSilent makes c keep a silent connection for [retry.MaxResponseTime], because a renewal may still arrive on it.
// New calls fail meanwhile. It must be called before c is used.
func KeepIfSilent(c *Conn) { c.keepIfSilent = true }

type keepOpenKey struct{}

// KeepOpen returns a context for a call that does not fail because its node is silent or slow to connect.
func KeepOpen(ctx context.Context) context.Context {
	return context.WithValue(ctx, keepOpenKey{}, true)
}

// whileResponsive returns the context for a call, which giveUpCalls cancels unless it is from [KeepOpen].
func (c *Conn) whileResponsive(ctx context.Context) (_ context.Context, done func()) {
	if ctx.Value(keepOpenKey{}) != nil {
		return context.WithCancel(ctx)
	}
	c.mu.Lock()
	responsive := c.responsive
	c.mu.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(responsive, func() { cancel(ErrSilent) })
	return ctx, func() { stop(); cancel(nil) }
}

// explain replaces the error of a call that giveUpCalls has canceled.
func explain(ctx context.Context, err error) error {
	if status.Code(err) == codes.Canceled && context.Cause(ctx) == ErrSilent {
		return ErrSilent
	}
	return err
}

// stream is a gRPC stream with a context from whileResponsive.
type stream struct {
	grpc.ClientStream
	ctx  context.Context
	done func()
}

func (s *stream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if err != nil {
		s.done()
	}
	return explain(s.ctx, err)
}

// connect waits until the connection is established or has failed. If the call gives up first, gRPC
// keeps connecting for later calls. If the last attempt failed, connect starts another but does not
// wait for it, so that the caller can try a different node.
func (c *Conn) connect(ctx context.Context) error {
	responsive := c.current.Load() != nil && !c.silent.Load()
	if responsive || ctx.Value(keepOpenKey{}) != nil {
		return nil
	}
	limit := retry.ConnectTimeout
	if c.maxWait != nil {
		if d := c.maxWait(ctx); d != 0 {
			limit = d
		}
	}
	return Connect(ctx, c, limit)
}

// Connect is like connect, but waits for limit. Unless c has a maxWait, it waits longer if this process lacks CPU
// time. It is not a method, because [Conn] is part of an exported type.
func Connect(ctx context.Context, c *Conn, limit time.Duration) error {
	conn := c.current.Load()
	if conn != nil && !c.silent.Load() {
		return nil
	}
	if conn != nil && c.keepIfSilent {
		return ErrSilent
	}
	c.mu.Lock()
	trusted := c.trusted
	c.mu.Unlock()
	doubted, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(trusted, cancel)()
	began := time.Now()
	for deadline := began.Add(limit); ; deadline = time.Now().Add(retry.ConnectTimeout) {
		waiting, cancel := context.WithDeadline(doubted, deadline)
		if conn != nil {
			// The caller has no better node. A new connection may work if a proxy or the network has lost this one.
			c.closeSilent(conn)
			c.WaitForStateChange(waiting, connectivity.Ready)
			conn = nil
		}
		done := c.awaitAttempt(waiting)
		cancel()
		if done {
			return nil
		}
		if ctx.Err() != nil {
			return status.FromContextError(ctx.Err()).Err()
		}
		measureLag()
		if doubted.Err() != nil || c.maxWait != nil || time.Since(began) >= min(4*processDelay(), retry.MaxLagTimeout) {
			return status.Error(codes.Unavailable, "timed out waiting for a connection")
		}
	}
}

// awaitAttempt waits until the current connection attempt has ended, and starts one if necessary. It returns false if
// ctx is done first.
func (c *Conn) awaitAttempt(ctx context.Context) bool {
	for {
		state := c.GetState()
		switch state {
		case connectivity.Idle:
			c.Connect()
		case connectivity.Connecting:
		case connectivity.TransientFailure:
			c.ConnectSoon()
			return true
		default:
			return true
		}
		if !c.WaitForStateChange(ctx, state) {
			return false
		}
	}
}

func (c *Conn) begin() {
	c.calls.Add(1)
	c.started.Add(1)
	Check(c)
}
