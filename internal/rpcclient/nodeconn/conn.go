// Package nodeconn notices that a node is gone although its connection stands.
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
	// checkEvery is how often a connection is checked while answers are awaited on it.
	checkEvery = 350 * time.Millisecond
	// askEvery is after how many checks a silent node is asked again whether it lives. Calls that
	// wait in line are silent for long, so this is a second. After a new call it is asked at once.
	askEvery = 3
	// A node that was asked has between minPatience and maxPatience to send a byte of any kind.
	minPatience, maxPatience = 400 * time.Millisecond, 2 * time.Second
	// connectPatience is how long a call waits for a connection before it fails, and may go to
	// another node.
	connectPatience = 500 * time.Millisecond
)

// Conn is a gRPC connection that is closed when its node is gone. TCP does not tell that a machine
// has vanished, a process is stopped, or a network swallows what it is given. So while somebody
// waits for an answer and nothing comes in, the node's health service is asked, which takes no
// right. If nothing comes in then either, the connection is closed: calls on it end as they do when
// a node dies, and gRPC connects again as soon as the node answers.
//
// Every byte is a sign of life, also a part of a large answer. There is one goroutine while answers
// are awaited.
type Conn struct {
	*grpc.ClientConn
	maxWait func(context.Context) time.Duration // see New
	life    context.Context                     // ends with Close
	end     context.CancelFunc

	current  atomic.Pointer[watchedConn] // on which something has come in; nil: none
	received atomic.Uint64               // how often something came in
	silent   atomic.Bool                 // it was closed for silence, and nothing has come in since
	patience atomic.Int64                // a time.Duration
	calls    atomic.Int64                // that await an answer, without those of others
	begun    atomic.Uint64               // such calls so far
	others   atomic.Pointer[Awaited]     // see Watch
	checking atomic.Bool                 // there is a goroutine
	doubted  atomic.Bool                 // since the last check

	mu      sync.Mutex // held to start the goroutine, and to close
	wg      sync.WaitGroup
	trusted context.Context // ends when the node is doubted
	doubt   context.CancelFunc

	lastReset time.Time // when ConnectSoon last reset the backoff; guarded by mu
}

// Awaited returns how many calls await an answer, and a number that each new call raises.
type Awaited func() (calls int, begun uint64)

// New prepares a connection, as [grpc.NewClient] does. maxWait, unless nil, returns how long a call
// with this context may wait for the connection to be made; zero is the default, half a second.
func New(target string, creds credentials.TransportCredentials, maxWait func(context.Context) time.Duration, options ...grpc.DialOption) (*Conn, error) {
	c := &Conn{maxWait: maxWait}
	c.patience.Store(int64(minPatience))
	var err error
	c.ClientConn, err = grpc.NewClient(target, append([]grpc.DialOption{grpc.WithTransportCredentials(watchingCreds{creds, c})}, options...)...)
	if err != nil {
		return nil, err
	}
	c.life, c.end = context.WithCancel(context.Background())
	c.trusted, c.doubt = context.WithCancel(c.life)
	return c, nil
}

// Doubt says that the node may be gone. Calls that wait for a connection to it fail, and if the
// node is silent at the next check, it is asked at once and has half the time to answer.
func (c *Conn) Doubt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.doubted.Store(true)
	c.doubt()
	c.trusted, c.doubt = context.WithCancel(c.life)
}

// HangUp says that the node is gone. Calls under way end, and gRPC connects again as soon as the
// node answers.
func (c *Conn) HangUp() {
	if conn := c.current.Load(); conn != nil {
		c.closeSilent(conn)
		Check(c)
	}
}

func (c *Conn) closeSilent(conn *watchedConn) {
	c.silent.Store(true)
	_ = conn.Close() // gRPC, which reads from it, sees it end
}

// Close ends the calls under way. It is idempotent.
func (c *Conn) Close() error {
	c.mu.Lock()
	c.end()
	c.mu.Unlock()
	err := c.ClientConn.Close()
	c.wg.Wait()
	if status.Code(err) == codes.Canceled { // closed before
		return nil
	}
	return err
}

// Silent reports whether the connection was closed for silence, and nothing has come in since.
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

// NewStream implements [grpc.ClientConnInterface]. Until ctx ends, answers are awaited.
func (c *Conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if err := c.connect(ctx); err != nil {
		return nil, err
	}
	if method != semav1.Sema_Exchange_FullMethodName { // its calls are counted by Watch's others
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
	limit := connectPatience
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
	c.begun.Add(1)
	Check(c)
}

// Watch says that others has calls on this connection that it does not see, as they share a stream.
// Whoever begins one calls [Check] then. It is no method, as [Conn] is part of an exported type.
func Watch(c *Conn, others Awaited) { c.others.Store(&others) }

// Check starts the goroutine that checks the connection, unless it runs. The call that needs it
// must be counted already, so that the goroutine does not end without having seen it.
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

// awaited is [Awaited] for all calls on the connection.
func (c *Conn) awaited() (calls int, begun uint64) {
	calls, begun = int(c.calls.Load()), c.begun.Load()
	if others := c.others.Load(); others != nil {
		open, last := (*others)()
		calls, begun = calls+open, begun+last
	}
	return calls, begun
}

// run checks the connection until no answer is awaited. It counts checks and not time, so that a
// process which was stopped for a while does not take its nodes for dead.
func (c *Conn) run() {
	ticker := time.NewTicker(checkEvery)
	defer ticker.Stop()
	c.doubted.Store(false)
	received, asked := c.received.Load(), uint64(0) // asked is begun as it was when the node was asked last
	for since := askEvery; ; {                      // checks since then
		c.measure()
		select {
		case <-c.life.Done():
			return
		case <-ticker.C:
		}
		calls, begun := c.awaited()
		state := c.GetState()
		lost := c.silent.Load() && (state == connectivity.Idle || state == connectivity.Ready) // gRPC has yet to notice, if it is Ready
		if lost {
			c.Connect() // once it has begun, gRPC goes on by itself
		}
		if calls == 0 && !lost {
			c.checking.Store(false)
			if calls, _ = c.awaited(); calls == 0 || !c.checking.CompareAndSwap(false, true) {
				return
			}
		}
		since++
		now, current := c.received.Load(), c.current.Load()
		if now != received || calls == 0 || current == nil || failpoint.On(failpoint.SilentNodes) {
			received = now
			continue
		}
		patience := time.Duration(c.patience.Load())
		if c.doubted.Swap(false) {
			patience /= 2
		} else if since < askEvery && begun == asked {
			continue
		}
		if asked, since = begun, 0; !c.answers(patience) {
			c.closeSilent(current)
		}
	}
}

// measure asks a node that was slow to greet, once for each connection. It may only have been starting,
// and would keep its extra time until its first silence, which is when that time counts.
func (c *Conn) measure() {
	conn := c.current.Load()
	if conn == nil || !conn.slowGreeting.Swap(false) || failpoint.On(failpoint.SilentNodes) {
		return
	}
	if !c.answers(time.Duration(c.patience.Load())) {
		c.closeSilent(conn)
	}
}

// answers asks the node whether it lives. If that took longer than it may, this process was stopped
// meanwhile, and an answer may be waiting to be read: then it asks again.
//
// A quick answer shortens the time for later ones. The node may have been busy or stopped when the
// connection was made.
func (c *Conn) answers(patience time.Duration) bool {
	received := c.received.Load()
	for {
		began := time.Now()
		ctx, cancel := context.WithTimeout(c.life, patience)
		_, err := healthv1.NewHealthClient(c.ClientConn).Check(ctx, &healthv1.HealthCheckRequest{})
		cancel()
		if err == nil { // one way there and back; to greet takes two or more
			c.patience.Store(min(c.patience.Load(), int64(max(minPatience, 8*time.Since(began)))))
		}
		if status.Code(err) != codes.DeadlineExceeded || c.received.Load() != received {
			return true // alive, or gRPC knows already what is wrong
		}
		if time.Since(began) < patience*5/4 {
			return false
		}
	}
}
