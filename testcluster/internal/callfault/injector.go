// Package callfault injects faults into the calls of a client, as gRPC interceptors: it drops
// responses, and duplicates and delays requests.
package callfault

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Injector injects faults into the calls of one client.
type Injector struct {
	reset func()       // resets the client's connections
	lost  atomic.Int64 // number of dropped responses

	mu     sync.Mutex
	rng    *rand.Rand
	active []*Fault // faults that currently apply

	ctx    context.Context // canceled by Close to stop delayed copies
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Fault is a fault that affects each call with a fixed probability.
type Fault struct {
	Kind     Kind
	Chance   float64
	MaxDelay time.Duration // of a copy or a delayed call
	count    atomic.Int64
}

// Count returns the number of calls that the fault has affected.
func (f *Fault) Count() int64 { return f.count.Load() }

// Kind is the effect of a Fault.
type Kind int

const (
	// DropResponse resets the connection after the cluster has applied a call, but before the client
	// receives the response.
	DropResponse Kind = iota
	// Duplicate sends a copy of a call after the original has completed.
	Duplicate
	// Delay delays a call so that later calls overtake it.
	Delay
)

// New returns an injector without active faults. reset must reset the client's connections.
func New(seed uint64, reset func()) *Injector {
	c := &Injector{reset: reset, rng: rand.New(rand.NewPCG(seed, 2))}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Close cancels delayed copies and waits for their goroutines.
func (c *Injector) Close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.wg.Wait()
}

// Add activates a fault until remove is called.
func (c *Injector) Add(f *Fault) (remove func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.active = append(c.active, f)
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.active = slices.DeleteFunc(c.active, func(other *Fault) bool { return other == f })
	})
}

// Draw randomly decides whether a fault of the given kind affects a call, and returns the delay to
// apply.
func (c *Injector) Draw(kind Kind) (delay time.Duration, yes bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range c.active {
		if f.Kind == kind && c.rng.Float64() < f.Chance {
			f.count.Add(1)
			if f.MaxDelay > 0 {
				delay = time.Duration(c.rng.Int64N(int64(f.MaxDelay)))
			}
			return delay, true
		}
	}
	return 0, false
}

// MaybeDelay sleeps before a call is sent, if a Delay fault affects it.
func (c *Injector) MaybeDelay(ctx context.Context) error {
	delay, yes := c.Draw(Delay)
	if !yes {
		return nil
	}
	select {
	case <-time.After(delay):
		return nil
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}

// dropResponse resets the connections and returns the call's error. A real client sees different codes
// depending on whether the connection broke, a proxy responded or the stream was reset, so it cycles
// through all three.
func (c *Injector) dropResponse() error {
	c.reset()
	errorCodes := []codes.Code{codes.Unavailable, codes.PermissionDenied, codes.ResourceExhausted}
	return status.Error(errorCodes[int(c.lost.Add(1))%len(errorCodes)], "the connection was cut before the response arrived")
}

// Unary is a [grpc.UnaryClientInterceptor].
func (c *Injector) Unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if ctx.Value(copyKey{}) != nil || method == healthv1.Health_Check_FullMethodName { // faults apply only to the user's own calls
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	if err := c.MaybeDelay(ctx); err != nil {
		return err
	}
	if err := invoke(ctx, method, req, reply, cc, opts...); err != nil {
		return err
	}
	if !isRejection(reply) {
		if delay, yes := c.Draw(Duplicate); yes {
			copied := proto.Clone(req.(proto.Message))
			response := reply.(proto.Message).ProtoReflect().New().Interface()
			c.sendCopy(ctx, delay, func(ctx context.Context) { _ = invoke(ctx, method, copied, response, cc) }) // the response is discarded
		}
	}
	if modifiesState(method) {
		if _, yes := c.Draw(DropResponse); yes {
			return c.dropResponse()
		}
	}
	return nil
}

// isRejection reports whether a response rejects an acquire or a swap. Leaders reject from memory without recording
// the attempt, so a copy that the client did not send itself would be evaluated as a new request. Sema
// does not guarantee to prevent that.
func isRejection(reply any) bool {
	if swapped, ok := reply.(*semav1.SwapResponse); ok {
		return !swapped.GetApplied()
	}
	acquired, ok := reply.(*semav1.AcquireResponse)
	return ok && acquired.GetInfo().GetStatus() == semav1.Status(sema.OwnedBySomeoneElse)
}

// modifiesState reports whether a gRPC method can modify the state.
func modifiesState(method string) bool {
	switch method {
	case semav1.Sema_Acquire_FullMethodName, semav1.Sema_Touch_FullMethodName, semav1.Sema_TouchAll_FullMethodName,
		semav1.Sema_Release_FullMethodName, semav1.Sema_ForceRelease_FullMethodName, semav1.Swapper_Swap_FullMethodName,
		semav1.Limiter_SetLimit_FullMethodName:
		return true
	}
	return false
}

// CopyTimeout is the timeout of a delayed copy.
const CopyTimeout = 5 * time.Second

// sendCopy sends a copy of a call after a delay, with the metadata of the original.
func (c *Injector) sendCopy(ctx context.Context, delay time.Duration, call func(context.Context)) {
	md, _ := metadata.FromOutgoingContext(ctx)
	c.after(c.ctx, delay, func() {
		ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(c.ctx, md), CopyTimeout)
		defer cancel()
		call(ctx)
	})
}

// after calls do after a delay, unless ctx is done or the injector is closed first.
func (c *Injector) after(ctx context.Context, delay time.Duration, do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return // Close is waiting, so no goroutine may start
	}
	c.wg.Go(func() {
		select {
		case <-time.After(delay):
			do()
		case <-ctx.Done():
		case <-c.ctx.Done():
		}
	})
}

// Stream is a [grpc.StreamClientInterceptor].
func (c *Injector) Stream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if ctx.Value(copyKey{}) != nil {
		return open(ctx, desc, cc, method, opts...)
	}
	if method == semav1.Sema_Exchange_FullMethodName {
		inner, err := open(ctx, desc, cc, method, opts...)
		if err != nil {
			return nil, err
		}
		return newFaultyExchange(inner, c, cc), nil
	}
	if err := c.MaybeDelay(ctx); err != nil {
		return nil, err
	}
	inner, err := open(ctx, desc, cc, method, opts...)
	if err != nil || method != semav1.Sema_Wait_FullMethodName {
		return inner, err
	}
	again := func(ctx context.Context, req any) {
		copied, err := open(ctx, desc, cc, method)
		if err != nil || copied.SendMsg(req) != nil || copied.CloseSend() != nil {
			return
		}
		for copied.RecvMsg(new(semav1.WaitResponse)) == nil { // drain until the stream ends or ctx is done
		}
	}
	return &waitStream{ClientStream: inner, calls: c, repeat: again}, nil
}

// waitStream injects faults into a waiting acquire.
type waitStream struct {
	grpc.ClientStream
	calls  *Injector
	repeat func(ctx context.Context, req any)
	req    proto.Message
}

func (s *waitStream) SendMsg(m any) error {
	s.req = proto.Clone(m.(proto.Message))
	return s.ClientStream.SendMsg(m)
}

func (s *waitStream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return err
	}
	granted := m.(*semav1.WaitResponse).GetInfo().GetStatus() == semav1.Status(sema.Acquired)
	if !granted {
		return nil
	}
	if delay, yes := s.calls.Draw(Duplicate); yes {
		s.calls.sendCopy(s.Context(), delay, func(ctx context.Context) { s.repeat(ctx, s.req) })
	}
	if _, yes := s.calls.Draw(DropResponse); yes {
		return s.calls.dropResponse()
	}
	return nil
}
