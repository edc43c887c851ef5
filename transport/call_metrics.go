package transport

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/histogram"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// Calls counts the calls that a [Server] or a [Local] handles. Each call is counted once, whether
// or not it was multiplexed. A nil Calls counts nothing.
type Calls struct {
	methods  []methodCalls  // fixed after NewCalls
	byName   map[string]int // of gRPC's full names; fixed
	exchange [MethodGet + 1]int
	acquires [sema.ForcedReleased + 1]atomic.Uint64 // answers, by status
	open     atomic.Int64                           // those that did not come in an exchange

	mu        sync.Mutex
	exchanges map[*serverStream]struct{} // that are open
}

type methodCalls struct {
	name    string
	codes   [wire.CallCodes]atomic.Uint64
	latency *histogram.Histogram
}

// NewCalls returns a Calls with all counters at zero.
func NewCalls() *Calls {
	c := &Calls{byName: map[string]int{}, exchanges: map[*serverStream]struct{}{}}
	add := func(name string) {
		c.byName["/"+semav1.Sema_ServiceDesc.ServiceName+"/"+name] = len(c.methods)
		c.methods = append(c.methods, methodCalls{name: name, latency: histogram.Durations(
			250*time.Microsecond, 500*time.Microsecond, time.Millisecond, 2500*time.Microsecond, 5*time.Millisecond, 10*time.Millisecond,
			25*time.Millisecond, 50*time.Millisecond, 100*time.Millisecond, 250*time.Millisecond, 500*time.Millisecond,
			time.Second, 2500*time.Millisecond, 5*time.Second, 10*time.Second)})
	}
	for _, m := range semav1.Sema_ServiceDesc.Methods {
		add(m.MethodName)
	}
	for _, s := range semav1.Sema_ServiceDesc.Streams {
		if full := "/" + semav1.Sema_ServiceDesc.ServiceName + "/" + s.StreamName; full != semav1.Sema_Exchange_FullMethodName {
			add(s.StreamName) // an exchange is not a call, but carries them
		}
	}
	for m := MethodAcquire; m <= MethodGet; m++ {
		c.exchange[m] = c.byName[m.FullName()]
	}
	return c
}

// CallsOf holds the statistics of one method.
type CallsOf struct {
	Method string             // the protocol's method name, such as "Acquire"
	Codes  map[string]uint64  // number of calls by result code; always includes "OK"
	Took   histogram.Snapshot // nanoseconds from reading the request to the response
}

// Read returns the statistics of each method.
func (c *Calls) Read() []CallsOf {
	all := make([]CallsOf, len(c.methods))
	for i := range c.methods {
		m := &c.methods[i]
		all[i] = CallsOf{Method: m.name, Codes: map[string]uint64{}, Took: m.latency.Read()}
		for code := range m.codes {
			if n := m.codes[code].Load(); n > 0 || code == 0 {
				all[i].Codes[wire.CodeName(code)] += n
			}
		}
	}
	return all
}

// Acquires returns the number of Acquire and Wait calls that returned the given status.
func (c *Calls) Acquires(s sema.Status) uint64 { return c.acquires[s].Load() }

// Open returns the numbers of pending calls and open Exchange streams. It takes time proportional
// to the number of streams.
func (c *Calls) Open() (calls, exchanges int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	calls = int(c.open.Load())
	for s := range c.exchanges {
		s.mu.Lock()
		calls += len(s.open)
		s.mu.Unlock()
	}
	return calls, len(c.exchanges)
}

// now returns the time, and saves reading the clock if nothing is counted.
func (c *Calls) now() time.Time {
	if c == nil {
		return time.Time{}
	}
	return time.Now()
}

// count counts the end of a call.
func (c *Calls) count(method int, err error, took time.Duration) {
	m := &c.methods[method]
	m.codes[wire.CodeNumber(err)].Add(1)
	m.latency.Observe(int64(took))
}

// countAnswers counts calls of an exchange whose answers are about to be sent. If it did so
// afterwards, a client that has its answer could find it not counted.
func (c *Calls) countAnswers(batch []*serverCall) {
	if c == nil || len(batch) == 0 {
		return
	}
	now := time.Now()
	var good [MethodGet + 1]uint64 // most are good, and are added at once
	var acquired uint64
	for _, call := range batch {
		if call.Err != nil || call.Method < MethodAcquire || call.Method > MethodGet {
			c.countEnd(call, call.Err, now)
			continue
		}
		good[call.Method]++
		c.methods[c.exchange[call.Method]].latency.Observe(int64(now.Sub(call.received)))
		switch {
		case call.Method != MethodAcquire && call.Method != MethodWait:
		case call.Info.Status == sema.Acquired:
			acquired++
		default:
			c.status(call.Info.Status)
		}
	}
	for m, n := range good {
		if n > 0 {
			c.methods[c.exchange[m]].codes[0].Add(n)
		}
	}
	c.acquires[sema.Acquired].Add(acquired)
}

// countEnd counts one call of an exchange.
func (c *Calls) countEnd(call *serverCall, err error, now time.Time) {
	if c == nil || call.Method < MethodAcquire || call.Method > MethodGet {
		return // this version does not know the method, and has no name for it
	}
	if call.Method == MethodWait && !call.Deadline.IsZero() {
		err = countedError(err, call.Deadline, now)
	}
	c.count(c.exchange[call.Method], err, now.Sub(call.received))
	if err == nil && (call.Method == MethodAcquire || call.Method == MethodWait) {
		c.status(call.Info.Status)
	}
}

func (c *Calls) status(s sema.Status) {
	if int(s) < len(c.acquires) {
		c.acquires[s].Add(1)
	}
}

// addStream and removeStream keep the set of exchanges that are open.
func (c *Calls) addStream(s *serverStream) {
	if c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.exchanges[s] = struct{}{}
	}
}

func (c *Calls) removeStream(s *serverStream) {
	if c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.exchanges, s)
	}
}

// countedError returns the error with which a wait is counted that ended with err. If its deadline
// has passed, that is DeadlineExceeded, and no fault. err may be something else then: the caller
// was told that the outcome is unknown, or hung up first, or has already given its place back by
// another call.
func countedError(err error, deadline, now time.Time) error {
	code := wire.CodeNumber(err)
	ended := code == int(semav1.ErrorCode_OUTCOME_UNKNOWN) || code == int(semav1.ErrorCode_ATTEMPT_FINISHED) || code == wire.GRPCCodes+int(codes.Canceled)
	if ended && now.After(deadline.Add(-sameMoment)) {
		return context.DeadlineExceeded
	}
	return err
}

// countCall carries out and counts a call that did not come in an exchange.
func (c *Calls) countCall(ctx context.Context, method string, call func() (resp any, err error)) (any, error) {
	number, known := 0, false
	if c != nil {
		number, known = c.byName[method]
	}
	if !known {
		return call()
	}
	c.open.Add(1)
	began := time.Now()
	defer c.open.Add(-1)
	resp, err := call()
	now, counted := time.Now(), err
	if deadline, ok := ctx.Deadline(); ok && method == semav1.Sema_Wait_FullMethodName {
		counted = countedError(err, deadline, now)
	}
	c.count(number, counted, now.Sub(began))
	if err == nil && method == semav1.Sema_Wait_FullMethodName { // a wait ends well only with a hold
		c.status(sema.Acquired)
	}
	if granting, ok := resp.(interface{ GetInfo() *semav1.Info }); ok && err == nil && method == semav1.Sema_Acquire_FullMethodName {
		c.status(sema.Status(granting.GetInfo().GetStatus()))
	}
	return resp, err
}

// interceptors make a server count its calls.
func (c *Calls) interceptors() (i interceptors) {
	if c == nil {
		return i
	}
	return interceptors{[]grpc.UnaryServerInterceptor{c.unary}, []grpc.StreamServerInterceptor{c.streaming}}
}

// unary is a [grpc.UnaryServerInterceptor]. Methods of other services than sema.v1.Sema are not
// counted.
func (c *Calls) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	return c.countCall(ctx, info.FullMethod, func() (any, error) { return handle(ctx, req) })
}

// streaming is a [grpc.StreamServerInterceptor], which counts waits that came by themselves.
func (c *Calls) streaming(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	_, err := c.countCall(stream.Context(), info.FullMethod, func() (any, error) { return nil, handle(srv, stream) })
	return err
}
