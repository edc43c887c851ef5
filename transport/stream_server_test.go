package transport_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// startingNode is a Starter whose calls the test completes.
type startingNode struct {
	fakenode.Node
	started   chan *wire.Started
	abandoned chan *wire.Started
}

func newStarter() *startingNode {
	return &startingNode{started: make(chan *wire.Started, 1000), abandoned: make(chan *wire.Started, 1000)}
}

func (s *startingNode) Start(call *wire.Started) bool {
	call.Handle = s
	s.started <- call
	return true
}

func (s *startingNode) Abandon(call *wire.Started) { s.abandoned <- call }

// next returns the next started call.
func (s *startingNode) next(t testing.TB) *wire.Started {
	t.Helper()
	return testutil.Receive(t, "a call to start", s.started)
}

// grant completes a started call with a granted lock.
func grant(call *wire.Started) {
	call.Info = sema.Info{Status: sema.Acquired, Name: call.Name, Owner: call.Owner, Token: 7}
	call.By.Answered()
}

// testExchange is the client side of a multiplexed stream, driven message by message.
type testExchange struct {
	t      testing.TB
	stream grpc.BidiStreamingClient[semav1.ExchangeRequest, semav1.ExchangeResponse]
	got    []*semav1.Answer // received responses that the test has not read yet
	drains bool
}

func openTestExchange(t testing.TB, ctx context.Context, c semav1.SemaClient) *testExchange {
	t.Helper()
	stream, err := c.Exchange(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return &testExchange{t: t, stream: stream}
}

func (k *testExchange) send(calls ...*semav1.Call) {
	k.t.Helper()
	if err := k.stream.Send(&semav1.ExchangeRequest{Calls: calls}); err != nil {
		k.t.Fatal(err)
	}
}

// response returns the next response, which must belong to the given call.
func (k *testExchange) response(id uint64) *semav1.Answer {
	k.t.Helper()
	a := k.next()
	if a.GetId() != id {
		k.t.Fatalf("got %v, want a response to call %d", a, id)
	}
	return a
}

func (k *testExchange) next() *semav1.Answer {
	k.t.Helper()
	for len(k.got) == 0 {
		m, err := k.stream.Recv()
		if err != nil {
			k.t.Fatalf("waiting for a response: %v", err)
		}
		k.got = m.GetAnswers()
		k.drains = k.drains || m.GetDraining()
	}
	a := k.got[0]
	k.got = k.got[1:]
	return a
}

// expectError expects the next response to be an error with this code for the given call.
func (k *testExchange) expectError(id uint64, code codes.Code) {
	k.t.Helper()
	if err := k.failed(id); status.Code(err) != code {
		k.t.Fatalf("call %d: %v, want %v", id, err, code)
	}
}

// errorOfNext returns the error of the next response, which must belong to the given call.
func (k *testExchange) errorOfNext(id uint64) error { return wire.ErrorFromStatus(k.failed(id)) }

func (k *testExchange) failed(id uint64) error {
	k.t.Helper()
	return k.errorOf(k.response(id))
}

// nextFailure returns the error of the next final response, whichever call it belongs to.
func (k *testExchange) nextFailure() error {
	k.t.Helper()
	for {
		if a := k.next(); a.GetWait().GetPosition() == 0 {
			return wire.ErrorFromStatus(k.errorOf(a))
		}
	}
}

func (k *testExchange) errorOf(a *semav1.Answer) error {
	k.t.Helper()
	read, _, err := decodeAnswers(marshal(k.t, &semav1.ExchangeResponse{Answers: []*semav1.Answer{a}}))
	if err != nil || len(read) != 1 {
		k.t.Fatalf("call %d: %+v, %v", a.GetId(), read, err)
	}
	return read[0].Err
}

// expectEnd expects the stream to end with this code, without further responses.
func (k *testExchange) expectEnd(code codes.Code) {
	k.t.Helper()
	for {
		m, err := k.stream.Recv()
		switch {
		case err == nil && len(m.GetAnswers()) == 0 && len(k.got) == 0:
			k.drains = k.drains || m.GetDraining()
		case err == io.EOF && code == codes.OK, err != nil && err != io.EOF && status.Code(err) == code:
			return
		default:
			k.t.Fatalf("got %v, %v, %v; want the stream to end with %v", k.got, m, err, code)
		}
	}
}

func acquireCall(id uint64, name string) *semav1.Call {
	return &semav1.Call{Id: id, Request: &semav1.Call_Acquire{Acquire: &semav1.AcquireRequest{Name: name, Owner: "me", Timeout: durationpb.New(time.Minute)}}}
}

func cancelCall(id uint64) *semav1.Call {
	return &semav1.Call{Id: id, Request: &semav1.Call_Cancel{Cancel: new(semav1.Cancel)}}
}

func waitCall(id uint64, client byte) *semav1.Call {
	return &semav1.Call{Id: id, Request: &semav1.Call_Wait{Wait: waitForA(client, true)}}
}

func TestExchangeRespondsOutOfOrder(t *testing.T) {
	virtual(t, func(t *testing.T) {
		s := newStarter()
		k := openTestExchange(t, testContext(t), serveBackend(t, "n1", s, nil, nil).client)
		k.send(acquireCall(1, "a"), acquireCall(2, "b"))
		k.send(acquireCall(3, "c"))
		started := []*wire.Started{s.next(t), s.next(t), s.next(t)}
		for _, i := range []int{2, 0, 1} {
			grant(started[i])
			a := k.response(uint64(i) + 1)
			if info := a.GetAcquire().GetInfo(); info.GetStatus() != semav1.Status_ACQUIRED || info.GetToken() != 7 || info.GetName() != "" {
				t.Errorf("unexpected response %v", a)
			}
		}
		if err := k.stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
		k.expectEnd(codes.OK)
	})
}

// delaySlowCalls makes a node block each acquire of the name "slow" until its context is done. arrived
// receives a value for each such call, and ended receives its context's error.
func delaySlowCalls(node *fakenode.Node) (arrived chan struct{}, ended chan error) {
	arrived = make(chan struct{}, 1000)
	ended = make(chan error, 1000)
	node.Intercept(func(ctx context.Context, req any, apply func() error) error {
		if req, ok := req.(wire.AcquireRequest); !ok || req.Name != "slow" {
			return apply()
		}
		arrived <- struct{}{}
		<-ctx.Done()
		ended <- ctx.Err()
		return ctx.Err()
	})
	return arrived, ended
}

func TestExchangeDeadlineIsPerCall(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		_, ended := delaySlowCalls(&node.Node)
		k := openTestExchange(t, testContext(t), node.client)
		soon := acquireCall(1, "slow")
		late := acquireCall(2, "slow")
		soon.TimeoutMicros = 20_000
		late.TimeoutMicros = 3600 * 1e6
		k.send(soon, late)
		k.expectError(1, codes.DeadlineExceeded)
		k.send(acquireCall(3, "b"))
		if a := k.response(3); a.GetAcquire() == nil {
			t.Errorf("unexpected response %v", a)
		}
		if err := testutil.Receive(t, "the call to end", ended); err != context.DeadlineExceeded || len(ended) != 0 {
			t.Errorf("got %v and %d other ended calls, want DeadlineExceeded and none", err, len(ended))
		}
		k.send(cancelCall(2))
		if err := testutil.Receive(t, "the call to end", ended); err != context.Canceled {
			t.Errorf("the canceled call ended with %v", err)
		}
	})
}

func TestExchangePassesDeadlineToStarter(t *testing.T) {
	virtual(t, func(t *testing.T) {
		s := newStarter()
		k := openTestExchange(t, testContext(t), serveBackend(t, "n1", s, nil, nil).client)
		limited := acquireCall(1, "a")
		limited.TimeoutMicros = 3600 * 1e6
		k.send(limited, acquireCall(2, "b"))
		if left := time.Until(s.next(t).Deadline); left != time.Hour {
			t.Errorf("%v left, want the hour", left)
		}
		if d := s.next(t).Deadline; !d.IsZero() {
			t.Errorf("a call without a time limit has the deadline %v", d)
		}
	})
}

func TestExchangeCancelsWait(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		holdA(t, node.client)
		waits := waitContexts(&node.Node)
		k := openTestExchange(t, testContext(t), node.client)
		k.send(waitCall(1, 1), waitCall(2, 2))
		queued := map[uint64]bool{}
		for range 2 {
			m, err := k.stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			for _, a := range m.GetAnswers() {
				queued[a.GetId()] = a.GetWait().GetPosition() > 0 && a.GetWait().GetInfo() == nil
			}
			if len(queued) == 2 {
				break
			}
		}
		if !queued[1] || !queued[2] {
			t.Fatalf("got positions for %v, want calls 1 and 2", queued)
		}
		ctxs := []context.Context{testutil.Receive(t, "a wait to reach the node", waits), testutil.Receive(t, "a wait to reach the node", waits)}
		k.send(cancelCall(1), cancelCall(99)) // there is no call 99
		select {
		case <-ctxs[0].Done():
		case <-ctxs[1].Done():
		case <-time.After(testutil.Timeout):
			t.Fatal("the canceled wait did not end")
		}
		k.send(cancelCall(2))
		testutil.Receive(t, "the wait to end", ctxs[0].Done())
		testutil.Receive(t, "the wait to end", ctxs[1].Done())
		if err := k.stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
		k.expectEnd(codes.OK) // canceled calls have no response
	})
}

func TestExchangeCancelsStartedCall(t *testing.T) {
	virtual(t, func(t *testing.T) {
		s := newStarter()
		k := openTestExchange(t, testContext(t), serveBackend(t, "n1", s, nil, nil).client)
		k.send(acquireCall(1, "a"), acquireCall(2, "b"))
		first := s.next(t)
		second := s.next(t)
		k.send(cancelCall(1), acquireCall(3, "c"))
		if call := testutil.Receive(t, "the call to be abandoned", s.abandoned); call != first {
			t.Fatalf("abandoned %q, want the first call", call.Name)
		}
		third := s.next(t)
		if err := k.stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
		grant(second)
		k.response(2)
		grant(third)
		k.response(3)
		grant(first) // too late to be prevented; its response is dropped
		k.expectEnd(codes.OK)
	})
}

func TestExchangeRejectsDuplicateCallID(t *testing.T) {
	virtual(t, func(t *testing.T) {
		s := newStarter()
		m := serveBackend(t, "n1", s, nil, nil)
		k := openTestExchange(t, testContext(t), m.client)
		k.send(acquireCall(1, "a"))
		first := s.next(t)
		k.send(acquireCall(1, "b"), acquireCall(2, "c"))
		k.expectEnd(codes.InvalidArgument)
		if call := testutil.Receive(t, "the open call to be abandoned", s.abandoned); call != first || len(s.started) != 0 {
			t.Errorf("abandoned %q and started %d calls after the violation", call.Name, len(s.started))
		}
		grant(first)                                      // its response is dropped
		k = openTestExchange(t, testContext(t), m.client) // the connection can still be used
		k.send(acquireCall(1, "d"))
		grant(s.next(t))
		k.response(1)
	})
}

// The server stops processing a large message at its first protocol violation.
func TestExchangeStopsAtFirstViolation(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		s := newStarter()
		m := serveBackend(t, "n1", s, nil, nil)
		stream, err := m.conn.NewStream(testContext(t), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true},
			semav1.Sema_Exchange_FullMethodName, grpc.ForceCodec(rawCodec{}))
		if err != nil {
			t.Fatal(err)
		}
		message := bytes.Repeat([]byte{0x0a, 0x02, 0x3a, 0x00}, 250_000) // all have the ID 0
		if err := stream.SendMsg(&message); err != nil {
			t.Fatal(err)
		}
		var response []byte
		if err := stream.RecvMsg(&response); status.Code(err) != codes.InvalidArgument || len(err.Error()) > 200 {
			t.Errorf("ended with %.500v", err)
		}
		if n := len(s.started); n != 1 {
			t.Errorf("started %d calls, want 1", n)
		}
	})
}

func TestExchangeRejectsMalformedMessage(t *testing.T) {
	virtual(t, func(t *testing.T) {
		m := serve(t, "n1", nil)
		stream, err := m.conn.NewStream(testContext(t), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true},
			semav1.Sema_Exchange_FullMethodName, grpc.ForceCodec(rawCodec{}))
		if err != nil {
			t.Fatal(err)
		}
		if err := stream.SendMsg(&[]byte{0x0a, 0x05}); err != nil {
			t.Fatal(err)
		}
		var response []byte
		if err := stream.RecvMsg(&response); status.Code(err) != codes.InvalidArgument {
			t.Errorf("ended with %v", err)
		}
	})
}

func TestExchangeRejectsInvalidCallsIndividually(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		k := openTestExchange(t, testContext(t), node.client)
		later := &semav1.Call{Id: 1}
		later.ProtoReflect().SetUnknown([]byte{0x7a, 0x00}) // a method of a later version
		short := acquireCall(2, "a")
		short.GetAcquire().Attempt = &semav1.Attempt{Client: []byte("short")}
		k.send(later)
		k.expectError(1, codes.Unimplemented)
		k.send(short)
		k.expectError(2, codes.InvalidArgument)
		k.send(acquireCall(3, ""))
		k.expectError(3, codes.InvalidArgument)
		anonymous := acquireCall(5, "a")
		anonymous.GetAcquire().Attempt = &semav1.Attempt{Seq: 7, LowestOpen: 7} // an attempt without a client ID, which cannot identify a retry
		k.send(anonymous)
		k.expectError(5, codes.InvalidArgument)
		if len(node.Requests()) != 0 {
			t.Errorf("the backend received %v", node.Requests())
		}
		k.send(acquireCall(4, "a"))
		if a := k.response(4); a.GetAcquire().GetInfo().GetStatus() != semav1.Status_ACQUIRED {
			t.Errorf("unexpected response %v", a)
		}
	})
}

// quickNode grants calls immediately and counts them.
type quickNode struct {
	fakenode.Node
	started atomic.Int64
	full    chan struct{} // closed when limit calls have started
	limit   int64
}

func (q *quickNode) Start(call *wire.Started) bool {
	if q.started.Add(1) == q.limit {
		close(q.full)
	}
	grant(call)
	return true
}

func (q *quickNode) Abandon(*wire.Started) {}

// fixedWindowClient returns a client whose flow-control windows do not grow.
func fixedWindowClient(t testing.TB, m *testNode) semav1.SemaClient {
	return semav1.NewSemaClient(dialGRPC(t, m.addr, grpc.WithInitialWindowSize(65_535), grpc.WithInitialConnWindowSize(65_535)))
}

// If a client does not read its responses, the server stops reading its calls. Other clients are not
// affected. When the client resumes reading, it receives every response.
func TestExchangeStopsReadingWhileResponsesAreUnread(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		const open, all, together = 1000, 10_000, 100
		transport.LowerExchangeLimits(t, open, 4*open)
		q := &quickNode{full: make(chan struct{}), limit: open}
		m := serveBackend(t, "n1", q, nil, nil)
		k := openTestExchange(t, testContext(t), fixedWindowClient(t, m))
		sent := make(chan error, 1)
		go func() {
			for id := 0; id < all; id += together {
				req := new(semav1.ExchangeRequest)
				for i := range together {
					c := acquireCall(uint64(id+i), "a")
					c.GetAcquire().Owner = fmt.Sprintf("%0200d", id+i)
					req.Calls = append(req.Calls, c)
				}
				if err := k.stream.Send(req); err != nil {
					sent <- err
					return
				}
			}
			sent <- k.stream.CloseSend()
		}()
		testutil.Receive(t, "the limit of open calls", q.full)

		other := openTestExchange(t, testContext(t), m.client)
		for id := range uint64(200) {
			other.send(acquireCall(id, "b"))
			other.response(id)
		}
		synctest.Wait()
		// A call stops counting as open once gRPC has accepted its response. gRPC accepts as many as fit in
		// its windows, plus one message.
		if n := q.started.Load() - 200; n > 6*open {
			t.Errorf("%d of %d calls were started although no response was read", n, all)
		}
		read := map[uint64]bool{}
		for {
			m, err := k.stream.Recv()
			if err == io.EOF {
				break
			} else if err != nil {
				t.Fatal(err)
			}
			for _, a := range m.GetAnswers() {
				read[a.GetId()] = true
			}
		}
		if err := <-sent; err != nil || len(read) != all {
			t.Errorf("got %d responses to %d calls, %v", len(read), all, err)
		}
	})
}

// At the limit of open calls, the server starts no further call, even from the same message.
func TestExchangeLimitsOpenCalls(t *testing.T) {
	virtual(t, func(t *testing.T) {
		const open = 10
		transport.LowerExchangeLimits(t, open, 4*open)
		s := newStarter()
		k := openTestExchange(t, testContext(t), serveBackend(t, "n1", s, nil, nil).client)
		req := new(semav1.ExchangeRequest)
		for id := range uint64(3 * open) {
			req.Calls = append(req.Calls, acquireCall(id, "a"))
		}
		k.send(req.GetCalls()...)
		for id := range uint64(3 * open) {
			call := s.next(t)
			synctest.Wait()
			if n := len(s.started); n > open-1 {
				t.Fatalf("%d calls are open", n+1)
			}
			grant(call)
			k.response(id)
		}
	})
}

// Responses that list many waiters need much more memory, so fewer of them may be open.
func TestExchangeLimitsListedWaiters(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		const all = 4 * transport.MaxTickets / sema.MaxPageSize
		m := serve(t, "n1", nil)
		var open, most atomic.Int64
		respond := make(chan struct{})
		m.Intercept(func(context.Context, any, func() error) error {
			n := open.Add(1)
			defer open.Add(-1)
			for before := most.Load(); n > before && !most.CompareAndSwap(before, n); before = most.Load() {
			}
			<-respond
			return sema.ErrNotFound
		})
		k := openTestExchange(t, testContext(t), m.client)
		req := new(semav1.ExchangeRequest)
		for id := range uint64(all) {
			req.Calls = append(req.Calls, &semav1.Call{Id: id, Request: &semav1.Call_Get{Get: &semav1.GetRequest{Name: "a", Line: sema.MaxPageSize}}})
		}
		k.send(req.GetCalls()...)
		for range all {
			synctest.Wait()
			respond <- struct{}{}
			m, err := k.stream.Recv()
			if err != nil || len(m.GetAnswers()) != 1 {
				t.Fatalf("got %v, %v; want one response", m, err)
			}
		}
		if n := most.Load(); n > transport.MaxTickets/sema.MaxPageSize {
			t.Errorf("%d calls were open at once", n)
		}
	})
}

// blockingWaitNode is a node whose waits end only with their context.
type blockingWaitNode struct {
	fakenode.Node
	arrived chan struct{}
}

func (w *blockingWaitNode) Wait(ctx context.Context, _ wire.AcquireRequest, _ func(sema.Place)) (sema.Info, error) {
	w.arrived <- struct{}{}
	<-ctx.Done()
	return sema.Info{}, ctx.Err()
}

// Waiting calls must not block the stream, because they may need a release that the same client is
// about to send.
func TestExchangeKeepsReadingAtWaitLimit(t *testing.T) {
	virtual(t, func(t *testing.T) {
		const open, waits = 10, 40
		transport.LowerExchangeLimits(t, open, waits)
		w := &blockingWaitNode{arrived: make(chan struct{}, waits)}
		k := openTestExchange(t, testContext(t), serveBackend(t, "n1", w, nil, nil).client)
		for id := range uint64(waits) {
			k.send(waitCall(id, byte(id+1)))
		}
		for range waits {
			<-w.arrived
		}
		k.send(acquireCall(1000, "a"))
		k.response(1000)
		k.send(waitCall(1001, 101))
		if err := k.errorOfNext(1001); !errors.Is(err, sema.ErrFull) || !strings.Contains(err.Error(), "40 waiting requests") {
			t.Errorf("wait beyond the limit: got %v, want ErrFull", err)
		}
		k.send(cancelCall(0))
		for id := uint64(2000); len(w.arrived) == 0; id++ { // a new wait is accepted once the first has ended
			k.send(waitCall(id, 102), acquireCall(id+1_000_000, "a"))
			for last := uint64(0); last != id+1_000_000; k.got = k.got[1:] {
				if len(k.got) == 0 {
					m, err := k.stream.Recv()
					if err != nil {
						t.Fatal(err)
					}
					k.got = m.GetAnswers()
				}
				last = k.got[0].GetId()
			}
		}
	})
}

// A deposed leader forwards the calls that it had started, once, and reports the new leader's address.
func TestExchangeForwardsStartedCalls(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		s := newStarter()
		notLeader := &sema.NotLeaderError{Leader: sema.Leader{ID: "n1", RaftAddr: leader.addr, GRPCAddr: "clients.of.n1:1"}}
		s.Intercept(func(context.Context, any, func() error) error { return notLeader })
		k := openTestExchange(t, testContext(t), serveBackend(t, "n2", s, newPeers(t), nil).client)
		k.send(acquireCall(1, "a"))
		call := s.next(t)
		call.Err = notLeader
		call.By.Answered()
		a := k.response(1)
		if a.GetAcquire().GetInfo().GetStatus() != semav1.Status_ACQUIRED || a.GetLeader() != "clients.of.n1:1" {
			t.Errorf("unexpected response %v", a)
		}
		if n := len(leader.Requests()); n != 1 || leader.Holder("a").Owner != "me" {
			t.Errorf("the leader received %d requests", n)
		}

		k.send(acquireCall(2, "b")) // a call that may have taken effect is not forwarded
		call = s.next(t)
		call.Err = &sema.OutcomeUnknownError{Cause: notLeader}
		call.By.Answered()
		k.expectError(2, codes.Unknown)

		k.send(acquireCall(3, "c")) // nor is a canceled call
		call = s.next(t)
		k.send(cancelCall(3))
		testutil.Receive(t, "the call to be abandoned", s.abandoned)
		call.Err = notLeader
		call.By.Answered()
		if err := k.stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
		k.expectEnd(codes.OK)
		if n := len(leader.Requests()); n != 1 {
			t.Errorf("the leader received %d requests", n)
		}
	})
}

func TestExchangeAbandonsCallsOnDisconnect(t *testing.T) {
	virtual(t, func(t *testing.T) {
		s := newStarter()
		m := serveBackend(t, "n1", s, nil, nil)
		ctx, cancel := context.WithCancel(testContext(t))
		k := openTestExchange(t, ctx, m.client)
		var started []*wire.Started
		for id := range uint64(10) {
			k.send(acquireCall(id, "a"))
			started = append(started, s.next(t))
		}
		k.send(waitCall(100, 1))
		cancel()
		for range started {
			testutil.Receive(t, "the call to be abandoned", s.abandoned)
		}
		for _, call := range started {
			call.Err = &sema.NotLeaderError{}
			call.By.Answered()
		}
		if n := len(s.Requests()); n > 1 { // only the wait
			t.Errorf("the backend received %d requests, want no retries", n)
		}
	})
}

// During a shutdown, every call receives its response before the stream ends.
func TestExchangeDrains(t *testing.T) {
	virtual(t, func(t *testing.T) {
		s := newStarter()
		m := serveBackend(t, "n1", s, nil, nil)
		k := openTestExchange(t, testContext(t), m.client)
		k.send(acquireCall(1, "a"))
		first := s.next(t)
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			m.server.Stop(context.Background())
		}()
		for !k.drains {
			resp, err := k.stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			k.drains = resp.GetDraining()
		}
		k.send(acquireCall(2, "b")) // sent before the client noticed the shutdown
		second := s.next(t)
		if err := k.stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		select {
		case <-stopped:
			t.Error("Stop returned while calls were pending")
		default:
		}
		grant(second)
		k.response(2)
		grant(first)
		k.response(1)
		k.expectEnd(codes.OK)
		testutil.Receive(t, "Stop to return", stopped)
	})
}

func TestExchangeEndsWaitsOnStop(t *testing.T) {
	virtual(t, func(t *testing.T) {
		m := serve(t, "n1", nil)
		holdA(t, m.client)
		k := openTestExchange(t, testContext(t), m.client)
		k.send(waitCall(1, 1))
		k.response(1) // the queue position
		var wg sync.WaitGroup
		wg.Go(func() { m.server.Stop(context.Background()) })
		k.expectError(1, codes.Unknown)
		if err := k.stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
		k.expectEnd(codes.OK)
		wg.Wait()
	})
}

// dialCurrent returns a connection that dials the current value of addr whenever it connects.
func dialCurrent(t testing.TB, addr *atomic.Value) *grpc.ClientConn {
	t.Helper()
	dial := dialer(t)
	return dialGRPC(t, "current", grpc.WithConnectParams(rpcclient.ReconnectParams),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx, addr.Load().(string)) }))
}
