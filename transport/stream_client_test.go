package transport_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// newStream returns a Stream that is closed when the test ends.
func newStream(t testing.TB, conn *grpc.ClientConn) *rpcclient.Stream {
	s := rpcclient.NewStream(conn)
	t.Cleanup(s.Close)
	return s
}

func newAcquire(name string) *wire.Call {
	return &wire.Call{Method: wire.MethodAcquire, Name: name, Owner: "me", Timeout: time.Minute}
}

// messageCounter counts the messages that a connection sends.
type messageCounter struct{ sent atomic.Int64 }

func (m *messageCounter) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }
func (m *messageCounter) HandleRPC(_ context.Context, s stats.RPCStats) {
	if _, ok := s.(*stats.OutPayload); ok {
		m.sent.Add(1)
	}
}
func (m *messageCounter) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	return ctx
}
func (m *messageCounter) HandleConn(context.Context, stats.ConnStats) {}

// delayedConn returns a connection that is not established before open is called.
func delayedConn(t testing.TB, addr string, opts ...grpc.DialOption) (conn *grpc.ClientConn, open func()) {
	t.Helper()
	gate := make(chan struct{})
	dial := dialer(t)
	conn = dialGRPC(t, addr, append(opts, grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		select {
		case <-gate:
			return dial(ctx, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}))...)
	return conn, sync.OnceFunc(func() { close(gate) })
}

func TestStreamBatchesConcurrentCalls(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		const callers = 1000
		node := serve(t, "n1", nil)
		count := new(messageCounter)
		conn, open := delayedConn(t, node.addr, grpc.WithStatsHandler(count))
		s := newStream(t, conn)
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				name := fmt.Sprint("lock ", i)
				c := newAcquire(name)
				if sent := s.Do(t.Context(), c, testutil.Timeout, nil); !sent || c.Err != nil || c.Info.Name != name || c.Info.Status != sema.Acquired {
					t.Errorf("%s: sent %v, %+v", name, sent, c.Answer)
				}
			})
		}
		testutil.Until(t, "all calls are open", func() bool { return rpcclient.Inspect(s).Open == callers })
		open()
		wg.Wait()
		if n := count.sent.Load(); n != 1 {
			t.Errorf("%d calls took %d messages", callers, n)
		}
	})
}

// Many calls of the maximum size are split into several messages, none of which is too large.
func TestStreamSplitsLargeBatches(t *testing.T) {
	testutil.Slow(t)
	const calls = 2500 // the limit on calls per message alone would give fewer than four messages
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		count := new(messageCounter)
		conn, open := delayedConn(t, node.addr, grpc.WithStatsHandler(count))
		s := newStream(t, conn)
		var wg sync.WaitGroup
		for i := range calls {
			wg.Go(func() {
				c := newAcquire(fmt.Sprintf("%0*d", sema.MaxNameBytes, i))
				c.Owner = strings.Repeat("o", sema.MaxOwnerBytes)
				if s.Do(t.Context(), c, testutil.Timeout, nil); c.Err != nil {
					t.Error(c.Err)
				}
			})
		}
		testutil.Until(t, "all calls are open", func() bool { return rpcclient.Inspect(s).Open == calls })
		open()
		wg.Wait()
		if n := count.sent.Load(); n < 4 || n > 10 {
			t.Errorf("the calls took %d messages, want 4 to 10", n)
		}
	})
}

func TestStreamCancelBeforeSendHasNoEffect(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		conn, open := delayedConn(t, node.addr)
		s := newStream(t, conn)
		over, end := context.WithCancel(t.Context())
		end()
		c := newAcquire("a")
		if sent := s.Do(over, c, 0, nil); sent || status.Code(c.Err) != codes.Canceled || rpcclient.Inspect(s).Active {
			t.Errorf("with a context that had ended: sent %v, %v", sent, c.Err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range 3000 {
			wg.Go(func() {
				c := newAcquire("a")
				if sent := s.Do(ctx, c, 0, nil); sent || status.Code(c.Err) != codes.Canceled {
					t.Errorf("sent %v, %v", sent, c.Err)
				}
			})
		}
		testutil.Until(t, "all calls are open", func() bool { return rpcclient.Inspect(s).Open == 3000 })
		cancel()
		wg.Wait()
		if n := rpcclient.Inspect(s).Queued; n > 2500 {
			t.Errorf("%d canceled calls are still queued", n)
		}
		c = newAcquire("b")
		if sent := s.Do(t.Context(), c, time.Millisecond, nil); sent || status.Code(c.Err) != codes.DeadlineExceeded {
			t.Errorf("with a time limit: sent %v, %v", sent, c.Err)
		}
		open()
		c = newAcquire("c")
		if sent := s.Do(t.Context(), c, testutil.Timeout, nil); !sent || c.Err != nil {
			t.Errorf("after connecting: sent %v, %v", sent, c.Err)
		}
		if n := len(node.Requests()); n != 1 {
			t.Errorf("the backend received %d requests", n)
		}
	})
}

func TestStreamCancelAfterSendReachesNode(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		arrived, ended := delaySlowCalls(&node.Node)
		s := newStream(t, node.conn)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan bool, 1)
		c := newAcquire("slow")
		go func() { done <- s.Do(ctx, c, time.Hour, nil) }()
		testutil.Receive(t, "the call to reach the node", arrived)
		cancel()
		if sent := testutil.Receive(t, "the call to end", done); !sent || status.Code(c.Err) != codes.Canceled {
			t.Errorf("sent %v, %v", sent, c.Err)
		}
		if err := testutil.Receive(t, "the node to cancel the call", ended); err != context.Canceled {
			t.Errorf("the node's context ended with %v", err)
		}
	})
}

func TestStreamTimeoutIsPerCall(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		_, ended := delaySlowCalls(&node.Node)
		s := newStream(t, node.conn)
		for _, limit := range []struct {
			what   string
			within time.Duration
			ctx    context.Context
		}{{"within", 20 * time.Millisecond, t.Context()}, {"of the context", 0, withTimeout(t, 20*time.Millisecond)}} {
			c := newAcquire("slow")
			if sent := s.Do(limit.ctx, c, limit.within, nil); status.Code(c.Err) != codes.DeadlineExceeded {
				t.Errorf("%s: sent %v, %v", limit.what, sent, c.Err)
			}
			c = newAcquire(limit.what)
			if s.Do(t.Context(), c, testutil.Timeout, nil); c.Err != nil {
				t.Errorf("%s: next call: %v", limit.what, c.Err)
			}
		}
		var wg sync.WaitGroup
		for i := range 100 {
			wg.Go(func() {
				c := newAcquire("slow")
				if s.Do(t.Context(), c, time.Duration(1+i%20)*time.Millisecond, nil); status.Code(c.Err) != codes.DeadlineExceeded {
					t.Error(c.Err)
				}
			})
		}
		wg.Wait()
		for len(ended) > 0 {
			<-ended
		}
	})
}

// A call that is too large or cannot be encoded fails individually. It must not affect the other calls in
// the message.
func TestStreamRejectsUnencodableCalls(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		s := newStream(t, node.conn)
		longOwner := newAcquire("a")
		odd := newAcquire("a")
		longOwner.Owner = strings.Repeat("x", sema.MaxOwnerBytes+1)
		odd.Method = 7
		for _, tc := range []struct {
			what string
			call *wire.Call
			want codes.Code
		}{
			{"a name of a megabyte", newAcquire(strings.Repeat("x", 2<<20)), codes.InvalidArgument},
			{"a name that is not UTF-8", &wire.Call{Method: wire.MethodTouch, Name: "\xff"}, codes.InvalidArgument},
			{"a long owner", longOwner, codes.InvalidArgument},
			{"another method", odd, codes.Unimplemented},
			{"no method", new(wire.Call), codes.Unimplemented},
		} {
			if sent := s.Do(t.Context(), tc.call, testutil.Timeout, nil); sent || status.Code(tc.call.Err) != tc.want {
				t.Errorf("%s: sent %v, %v", tc.what, sent, tc.call.Err)
			}
		}
		if rpcclient.Inspect(s).Active {
			t.Error("a stream was opened")
		}
		empty := newAcquire("") // can be encoded, but the node rejects it
		if s.Do(t.Context(), empty, testutil.Timeout, nil); !errors.Is(wire.ErrorFromStatus(empty.Err), sema.ErrInvalid) {
			t.Errorf("no name: %v", empty.Err)
		}
	})
}

func TestStreamReconnectsAfterFailure(t *testing.T) {
	virtual(t, func(t *testing.T) {
		first := serve(t, "n1", nil)
		second := serve(t, "n2", nil)
		arrived, _ := delaySlowCalls(&first.Node)
		var addr atomic.Value
		addr.Store(first.addr)
		s := newStream(t, dialCurrent(t, &addr))
		const callers = 50
		var wg sync.WaitGroup
		for range callers {
			wg.Go(func() {
				c := newAcquire("slow")
				sent := s.Do(t.Context(), c, 0, nil)
				code := status.Code(c.Err)
				wrongCode := code != codes.Unavailable && code != codes.Canceled && code != codes.DeadlineExceeded
				if !sent || wrongCode {
					t.Errorf("sent %v, %v", sent, c.Err)
				}
			})
		}
		for range callers {
			testutil.Receive(t, "the call to reach the node", arrived)
		}
		addr.Store(second.addr)
		first.kill()
		wg.Wait()
		testutil.Until(t, "the second node responds", func() bool {
			c := newAcquire("b")
			sent := s.Do(t.Context(), c, testutil.Timeout, nil)
			if c.Err != nil && status.Code(c.Err) != codes.Unavailable {
				t.Errorf("sent %v, %v", sent, c.Err)
			}
			return c.Err == nil
		})
		if second.Holder("b").Owner != "me" {
			t.Error("the call did not reach the second node")
		}
	})
}

func TestStreamToClosedPortSendsNothing(t *testing.T) {
	virtual(t, func(t *testing.T) {
		s := newStream(t, dialGRPC(t, closedAddr(t)))
		for range 3 {
			c := newAcquire("a")
			if sent := s.Do(t.Context(), c, testutil.Timeout, nil); sent || status.Code(c.Err) != codes.Unavailable {
				t.Errorf("sent %v, %v", sent, c.Err)
			}
		}
	})
}

// scriptedServer handles Exchange with a function of the test.
type scriptedServer struct {
	semav1.UnimplementedSemaServer
	exchange func(grpc.BidiStreamingServer[semav1.ExchangeRequest, semav1.ExchangeResponse]) error
}

func (s *scriptedServer) Exchange(stream grpc.BidiStreamingServer[semav1.ExchangeRequest, semav1.ExchangeResponse]) error {
	return s.exchange(stream)
}

func script(t testing.TB, exchange func(grpc.BidiStreamingServer[semav1.ExchangeRequest, semav1.ExchangeResponse]) error) *rpcclient.Stream {
	t.Helper()
	server := grpc.NewServer()
	semav1.RegisterSemaServer(server, &scriptedServer{exchange: exchange})
	return newStream(t, dialGRPC(t, runGRPC(t, server)))
}

// The error that ends a stream does not decide the outcome of its calls, which may have been executed.
// Callers receive that error only if the stream itself was rejected, because a retry may then be
// pointless.
func TestStreamEndLeavesOutcomesUnknown(t *testing.T) {
	virtual(t, func(t *testing.T) {
		for _, tc := range []struct {
			ends  error
			after bool // the stream ends after one response
			want  codes.Code
		}{
			{nil, false, codes.Unavailable},
			{status.Error(codes.InvalidArgument, "of a message"), false, codes.InvalidArgument},
			{status.Error(codes.ResourceExhausted, "of a message"), false, codes.ResourceExhausted},
			{status.Error(codes.ResourceExhausted, "of a message"), true, codes.Unavailable},
			{status.Error(codes.Internal, "of a message"), false, codes.Unavailable},
			{status.Error(codes.Unavailable, "gone"), false, codes.Unavailable},
			{status.Error(codes.Unimplemented, "an old node"), false, codes.Unimplemented},
			{status.Error(codes.PermissionDenied, "a proxy"), false, codes.PermissionDenied},
			{status.Error(codes.PermissionDenied, "a proxy"), true, codes.Unavailable},
		} {
			s := script(t, func(stream grpc.BidiStreamingServer[semav1.ExchangeRequest, semav1.ExchangeResponse]) error {
				m, err := stream.Recv()
				if err != nil {
					return err
				}
				if tc.after {
					id := m.GetCalls()[0].GetId()
					if err := stream.Send(&semav1.ExchangeResponse{Answers: []*semav1.Answer{{Id: id, Response: &semav1.Answer_Acquire{}}}}); err != nil {
						return err
					}
					if _, err := stream.Recv(); err != nil {
						return err
					}
				}
				return tc.ends
			})
			c := newAcquire("a")
			if tc.after {
				s.Do(t.Context(), c, testutil.Timeout, nil)
				if c.Err != nil {
					t.Fatal(c.Err)
				}
				c = newAcquire("b")
			}
			if sent := s.Do(t.Context(), c, testutil.Timeout, nil); !sent || status.Code(c.Err) != tc.want {
				t.Errorf("%v: sent %v, %v, want %v", tc.ends, sent, c.Err, tc.want)
			}
		}
	})
}

// The client tolerates any response from a node.
func TestStreamToleratesInvalidResponses(t *testing.T) {
	virtual(t, func(t *testing.T) {
		place := &semav1.Answer_Wait{Wait: &semav1.WaitResponse{Position: 1}}
		for _, tc := range []struct {
			what    string
			answers []*semav1.Answer
			want    codes.Code
		}{
			{"a queue position", []*semav1.Answer{{Id: 1, Response: place}}, codes.Internal},
			{"another method's response", []*semav1.Answer{{Id: 1, Response: &semav1.Answer_Release{}}}, codes.Internal},
			{"none", []*semav1.Answer{{Id: 1}}, codes.Internal},
			{"to another call", []*semav1.Answer{{Id: 2, Response: place}, {Id: 0}, {Id: 1, Response: &semav1.Answer_Acquire{}}}, codes.OK},
			{"twice", []*semav1.Answer{{Id: 1, Response: &semav1.Answer_Acquire{}}, {Id: 1, Response: &semav1.Answer_Release{}}}, codes.OK},
		} {
			s := script(t, func(stream grpc.BidiStreamingServer[semav1.ExchangeRequest, semav1.ExchangeResponse]) error {
				if _, err := stream.Recv(); err != nil {
					return err
				}
				if err := stream.Send(&semav1.ExchangeResponse{Answers: tc.answers}); err != nil {
					return err
				}
				<-stream.Context().Done()
				return nil
			})
			c := newAcquire("a")
			if sent := s.Do(t.Context(), c, testutil.Timeout, nil); !sent || status.Code(c.Err) != tc.want {
				t.Errorf("%s: sent %v, %v, want %v", tc.what, sent, c.Err, tc.want)
			}
		}
	})
}

func TestStreamCloseCancelsCalls(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		arrived, ended := delaySlowCalls(&node.Node)
		s := rpcclient.NewStream(node.conn)
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				c := newAcquire("slow")
				if sent := s.Do(t.Context(), c, 0, nil); !sent || status.Code(c.Err) != codes.Canceled {
					t.Errorf("sent %v, %v", sent, c.Err)
				}
			})
		}
		for range 10 {
			testutil.Receive(t, "the call to reach the node", arrived)
		}
		s.Close()
		if rpcclient.Inspect(s).Active {
			t.Error("Close did not wait")
		}
		wg.Wait()
		s.Close() // a second call does nothing
		c := newAcquire("a")
		if sent := s.Do(t.Context(), c, 0, nil); sent || status.Code(c.Err) != codes.Canceled {
			t.Errorf("after Close: sent %v, %v", sent, c.Err)
		}
		for range 10 {
			testutil.Receive(t, "the node to cancel the call", ended)
		}
		rpcclient.NewStream(node.conn).Close() // a Stream that was never used
	})
}

// The race detector would report it if the callback ran on another goroutine.
func TestStreamReportsPositionsOnCallersGoroutine(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		release := holdA(t, node.client)
		for client := range byte(3) {
			expectPosition(t, startWait(t, testContext(t), node.client, waitForA(client+1, false)), uint32(client)+1, "me")
		}
		s := newStream(t, node.conn)
		c := newAcquire("a")
		c.Method = wire.MethodWait
		c.Positions = true
		c.Attempt = sema.Attempt{Client: sema.ClientID(id16(9)), Seq: 1, LowestOpen: 1}
		var positions []int
		sent := s.Do(testContext(t), c, 0, func(p sema.Place) {
			positions = append(positions, p.Position)
			if p.Holder.Name != "a" {
				t.Errorf("the holder is %+v", p.Holder)
			}
			switch p.Position {
			case 4: // the queue advances while the callback runs
				for client := range byte(3) {
					if _, err := node.client.Release(testContext(t), &semav1.ReleaseRequest{Name: "a", Attempt: waitForA(client+1, false).GetAttempt()}); err != nil {
						t.Error(err)
					}
					testutil.Until(t, "the position arrives", func() bool { return rpcclient.Inspect(s).Position == 3-int(client) })
				}
			case 1:
				release()
			}
		})
		if !sent || c.Err != nil || c.Info.Status != sema.Acquired || c.Info.Name != "a" || fmt.Sprint(positions) != "[4 1]" {
			t.Errorf("sent %v, %+v, positions %v; want [4 1]", sent, c.Answer, positions)
		}
	})
}

func TestStreamWaitWithoutPositionCallback(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		waits := waitContexts(&node.Node)
		holdA(t, node.client)
		s := newStream(t, node.conn)
		c := newAcquire("a")
		c.Method = wire.MethodWait
		c.Attempt = sema.Attempt{Client: sema.ClientID(id16(9)), Seq: 1, LowestOpen: 1}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan bool, 1)
		go func() { done <- s.Do(ctx, c, 0, nil) }()
		atNode := testutil.Receive(t, "the wait to reach the node", waits)
		testutil.Until(t, "the waiter is queued", func() bool { return len(node.Line("a")) == 1 })
		cancel()
		if sent := testutil.Receive(t, "the call to end", done); !sent || status.Code(c.Err) != codes.Canceled {
			t.Errorf("sent %v, %v", sent, c.Err)
		}
		testutil.Receive(t, "the node to cancel the wait", atNode.Done())
		if line := node.Line("a"); len(line) != 1 { // the waiter keeps its position
			t.Errorf("got queue %v, want one waiter", line)
		}
	})
}

// A node responds to the calls that were sent before it announced its shutdown. Later calls use a new
// stream.
func TestStreamDrains(t *testing.T) {
	virtual(t, func(t *testing.T) {
		first := serve(t, "n1", nil)
		second := serve(t, "n2", nil)
		received := make(chan struct{}, 100)
		proceed := make(chan struct{})
		first.Intercept(func(_ context.Context, _ any, apply func() error) error {
			received <- struct{}{}
			<-proceed
			return apply()
		})
		var addr atomic.Value
		addr.Store(first.addr)
		s := newStream(t, dialCurrent(t, &addr))
		const callers = 50
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				c := newAcquire(fmt.Sprint("early ", i))
				if s.Do(t.Context(), c, 0, nil); c.Err != nil {
					t.Errorf("pending call: %v", c.Err)
				}
			})
		}
		for range callers {
			testutil.Receive(t, "the call to reach the node", received)
		}
		addr.Store(second.addr)
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			first.server.Stop(context.Background())
		}()
		testutil.Until(t, "the node announces its shutdown", func() bool { return !rpcclient.Inspect(s).Active })
		testutil.Until(t, "the second node responds", func() bool {
			c := newAcquire("late")
			s.Do(t.Context(), c, 100*time.Millisecond, nil)
			return c.Err == nil
		})
		if second.Holder("late") == (sema.Info{}) {
			t.Error("the late call did not reach the second node")
		}
		close(proceed)
		wg.Wait()
		testutil.Receive(t, "Stop to return", stopped)
	})
}

// During a shutdown, each call succeeds, is not sent, or fails with an unknown outcome. None is lost.
func TestStreamLosesNoCallWhenANodeStops(t *testing.T) {
	testutil.Slow(t)
	node := serve(t, "n1", nil)
	s := newStream(t, node.conn)
	completed := new(atomic.Int64)
	stopping := make(chan struct{})
	var wg sync.WaitGroup
	for i := range 20 {
		wg.Go(func() {
			for n := 0; ; n++ {
				c := newAcquire(fmt.Sprint("lock ", i, " ", n))
				sent := s.Do(t.Context(), c, testutil.Timeout, nil)
				if held := node.Holder(c.Name).Owner == "me"; c.Err == nil != held && !(sent && c.Err != nil) {
					t.Errorf("sent %v, %v, and held is %v", sent, c.Err, held)
				}
				if c.Err != nil {
					return
				}
				if completed.Add(1) == 500 {
					close(stopping)
				}
			}
		})
	}
	testutil.Receive(t, "the first calls to complete", stopping)
	node.server.Stop(testContext(t))
	wg.Wait()
}
