package transport_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/clientport"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/server/httpapi"
	"github.com/semanode/sema/internal/testutil/adaptertest"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

const (
	callBudget = 64 * dispatch.CallBytes
	// floodSize is a number of calls that exceeds callBudget over every protocol.
	floodSize = 70
	// settleTime is virtual time in which calls arrive and rejections return, but no call times out.
	settleTime = 100 * time.Millisecond
)

// limitedNode is a node with callBudget. It has no leader until elect is called.
type limitedNode struct {
	*testNode
	t       *testing.T
	cfg     transport.ServerConfig
	http    http.Client
	elected chan struct{}
}

func serveLimited(t *testing.T, change func(*transport.ServerConfig)) *limitedNode {
	n := &limitedNode{t: t, elected: make(chan struct{})}
	n.cfg = transport.ServerConfig{NodeID: "n1", Leaders: n, Waits: dispatch.NewWaits("n1", callBudget), MaxConns: 1000,
		HTTP: serveHTTPAPI}
	if change != nil {
		change(&n.cfg)
	}
	n.testNode = serveWith(t, n.cfg)
	n.loseLeader()
	n.http.Transport = &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return dialer(t)(ctx, addr)
	}}
	t.Cleanup(n.http.CloseIdleConnections)
	return n
}

func serveHTTPAPI(g *transport.Gateway) http.Handler {
	return httpapi.New(httpapi.Config{Backend: func(r *http.Request) httpapi.Backend { return g.Backend(r) }})
}

// AwaitLeader implements [dispatch.Leaders].
func (n *limitedNode) AwaitLeader(ctx context.Context, _ sema.Leader) (sema.Leader, error) {
	select {
	case <-n.elected:
	case <-ctx.Done():
	}
	select {
	case <-n.elected:
		return sema.Leader{ID: "n1", RaftAddr: n.addr}, nil
	default:
		return sema.Leader{}, ctx.Err()
	}
}

// elect makes the node the leader.
func (n *limitedNode) elect() {
	n.Intercept(nil)
	close(n.elected)
}

// request sends an HTTP request, and returns an error unless a leader has executed it.
func (n *limitedNode) request(ctx context.Context, method, path, body string) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+n.addr+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := n.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode == http.StatusOK || resp.StatusCode == http.StatusConflict {
		return err
	}
	err = fmt.Errorf("status %d: %s", resp.StatusCode, text)
	retryable := resp.StatusCode == http.StatusServiceUnavailable && resp.Header.Get("Retry-After") != ""
	switch {
	case retryable && strings.Contains(string(text), `"NOT_LEADER"`):
		return errors.Join(sema.ErrNotLeader, err)
	case retryable && strings.Contains(string(text), `"OVERLOADED"`):
		return errors.Join(sema.ErrOverloaded, err)
	}
	return err
}

// A sender makes one call that waits for a leader. It returns nil if a leader has executed the call.
type sender func(ctx context.Context, method wire.Method) error

// senders holds a function for each way in which calls reach a node.
var senders = map[string]func(*limitedNode) sender{
	"unary":  overAdapter("unary"),
	"stream": overAdapter("stream"),
	"http": func(n *limitedNode) sender {
		return func(ctx context.Context, method wire.Method) error {
			route, body := httpCall(method)
			return n.request(ctx, "POST", "/v1/"+route, body)
		}
	},
	"batch": func(n *limitedNode) sender {
		return func(ctx context.Context, method wire.Method) error {
			route, body := httpCall(method)
			call := fmt.Sprintf(`{"method": %q, "request": %s}`, route, body)
			return n.request(ctx, "POST", "/v1/batch", `{"calls": [`+call+","+call+"]}")
		}
	},
	"process": func(n *limitedNode) sender {
		cfg := n.cfg
		cfg.Backend = &n.Node
		local := transport.NewLocal(cfg)
		return senderOf(func(ctx context.Context, call *wire.Call) {
			call.Err = wire.ErrorFromStatus(call.Unary(ctx, local, nil).Err)
		})
	},
	"peer": func(n *limitedNode) sender {
		peerPort := serveWith(n.t, transport.ServerConfig{NodeID: "n1", Backend: &n.Node, Leaders: n, Waits: n.cfg.Waits, FromNodes: true})
		follower := serve(n.t, "n2", newPeers(n.t))
		follower.follow("n1", peerPort.addr)
		return senderOf(adaptertest.Adapters["stream"](n.t, adaptertest.Target{Addr: follower.addr, Dial: dialer(n.t)}))
	},
}

func httpCall(method wire.Method) (route, body string) {
	if method == wire.MethodAcquire {
		return "acquire", `{"name": "a"}`
	}
	return strings.ToLower(method.String()), `{"name": "a", "token": "1000"}`
}

func overAdapter(name string) func(*limitedNode) sender {
	return func(n *limitedNode) sender {
		return senderOf(adaptertest.Adapters[name](n.t, adaptertest.Target{Addr: n.addr, Dial: dialer(n.t)}))
	}
}

func senderOf(client adaptertest.Client) sender {
	return func(ctx context.Context, method wire.Method) error {
		call := validCall(method, "", 1)
		client(ctx, call)
		if errors.Is(call.Err, sema.ErrNotHeld) || errors.Is(call.Err, sema.ErrNotFound) {
			return nil
		}
		return call.Err
	}
}

// flood is a group of concurrent calls.
type flood struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
	results chan error
}

// startFlood makes size calls. It returns once each of them has been rejected or is waiting.
func startFlood(t *testing.T, size int, call func(context.Context) error) *flood {
	ctx, cancel := context.WithCancel(t.Context())
	f := &flood{cancel: cancel, results: make(chan error, size)}
	for range size {
		f.running.Go(func() { f.results <- call(ctx) })
	}
	t.Cleanup(f.running.Wait)
	time.Sleep(settleTime)
	synctest.Wait()
	return f
}

func (send sender) flood(t *testing.T, size int, method wire.Method) *flood {
	return startFlood(t, size, func(ctx context.Context) error { return send(ctx, method) })
}

// expectRejections checks that some of the calls have been rejected with want, and returns the number of the others.
func (f *flood) expectRejections(t *testing.T, want error) (waiting int) {
	t.Helper()
	waiting = cap(f.results) - len(f.results)
	if waiting == 0 || waiting == cap(f.results) {
		t.Fatalf("%d of %d calls are waiting, want only some", waiting, cap(f.results))
	}
	for len(f.results) > 0 {
		if err := <-f.results; !errors.Is(err, want) || errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	return waiting
}

// expectSuccess waits for the remaining calls, which must succeed.
func (f *flood) expectSuccess(t *testing.T) {
	t.Helper()
	f.running.Wait()
	for len(f.results) > 0 {
		if err := <-f.results; err != nil {
			t.Fatalf("an admitted call failed: %v", err)
		}
	}
}

func (n *limitedNode) expectAllMemoryFree() {
	n.t.Helper()
	time.Sleep(time.Minute) // a release continues after its caller has left
	if bytes, _ := n.cfg.Waits.CallMemory(); bytes != 0 {
		n.t.Errorf("%d bytes are still reserved", bytes)
	}
}

func forEverySender(t *testing.T, test func(*testing.T, *limitedNode, sender)) {
	for name, connect := range senders {
		runVirtual(t, name, func(t *testing.T) {
			n := serveLimited(t, nil)
			test(t, n, connect(n))
			n.expectAllMemoryFree()
		})
	}
}

// Acquires cannot take the memory of renewals and releases. A node without a leader sends the excess to other nodes,
// and completes the admitted calls once it has a leader.
func TestCallsWithoutLeaderStayWithinMemoryLimit(t *testing.T) {
	forEverySender(t, func(t *testing.T, n *limitedNode, send sender) {
		acquires := send.flood(t, floodSize, wire.MethodAcquire)
		acquires.expectRejections(t, sema.ErrNotLeader)
		release := send.flood(t, 1, wire.MethodRelease)
		renewals := send.flood(t, floodSize, wire.MethodTouch)
		renewals.expectRejections(t, sema.ErrNotLeader)
		if bytes, rejections := n.cfg.Waits.CallMemory(); bytes > callBudget || rejections == 0 {
			t.Errorf("got %d reserved bytes and %d rejections with a limit of %d", bytes, rejections, callBudget)
		}

		n.elect()
		for _, f := range []*flood{acquires, release, renewals} {
			f.expectSuccess(t)
		}
		send.flood(t, 1, wire.MethodAcquire).expectSuccess(t)
	})
}

func TestCallsThatFindNoLeaderReleaseTheirMemory(t *testing.T) {
	forEverySender(t, func(t *testing.T, _ *limitedNode, send sender) {
		for _, method := range []wire.Method{wire.MethodAcquire, wire.MethodTouch, wire.MethodRelease} {
			send.flood(t, 1, method).cancel()
			send.flood(t, 1, method).running.Wait() // it times out
		}
	})
}

// Another node would forward the calls to the same leader, so clients must pause instead.
func TestLeaderWithoutMemoryReportsOverload(t *testing.T) {
	forEverySender(t, func(t *testing.T, n *limitedNode, send sender) {
		n.elect()
		committed := make(chan struct{})
		commit := sync.OnceFunc(func() { close(committed) })
		defer commit()
		n.Intercept(func(_ context.Context, _ any, apply func() error) error {
			<-committed
			return apply()
		})
		renewals := send.flood(t, floodSize, wire.MethodTouch)
		waiting := renewals.expectRejections(t, sema.ErrOverloaded)
		if got := len(n.Requests()); got != waiting && got != 2*waiting { // a batch has two calls
			t.Errorf("the backend received %d calls for %d admitted requests", got, waiting)
		}
		commit()
		renewals.expectSuccess(t)
	})
}

func TestNodeWithoutMemoryServesProbesAndOperators(t *testing.T) {
	virtual(t, func(t *testing.T) {
		n := serveLimited(t, nil)
		senders["stream"](n).flood(t, floodSize, wire.MethodTouch).expectRejections(t, sema.ErrNotLeader)
		n.Intercept(nil) // the renewals continue to wait for an election
		ctx := testContext(t)
		check := func(what string, err error) {
			t.Helper()
			if err = wire.ErrorFromStatus(err); err != nil && !errors.Is(err, sema.ErrNotFound) {
				t.Errorf("%s: %v", what, err)
			}
		}
		_, err := n.client.Status(ctx, &semav1.StatusRequest{})
		check("status", err)
		_, err = n.client.TransferLeadership(ctx, &semav1.TransferLeadershipRequest{})
		check("transfer of leadership", err)
		check("status over HTTP", n.request(ctx, "GET", "/v1/status", ""))

		n.cfg.Waits.Bound(dispatch.CallBytes) // far less than is in use
		_, err = n.client.Status(ctx, &semav1.StatusRequest{NodeOnly: true})
		check("status of the node", err)
		_, err = n.client.Get(ctx, &semav1.GetRequest{Name: "a", Stale: true})
		check("stale read", err)
		stale := &wire.Call{Method: wire.MethodGet, Name: "a", Stale: true}
		adaptertest.Adapters["stream"](t, adaptertest.Target{Addr: n.addr, Dial: dialer(t)})(ctx, stale)
		if !errors.Is(stale.Err, sema.ErrNotFound) {
			t.Errorf("stale read on a stream: %v", stale.Err)
		}
		check("stale read over HTTP", n.request(ctx, "GET", "/v1/get?name=a&stale", ""))
		_, err = healthv1.NewHealthClient(n.conn).Check(ctx, &healthv1.HealthCheckRequest{})
		check("health check", err)
	})
}

func TestLargeRequestsReserveMoreMemory(t *testing.T) {
	const size = 15_000
	padded := &semav1.TouchRequest{Name: "a", Token: 1}
	unknownField := protowire.AppendTag(nil, 1000, protowire.BytesType)
	padded.ProtoReflect().SetUnknown(protowire.AppendBytes(unknownField, make([]byte, size)))
	bulk := wire.TouchAllToWire(wire.TouchAllRequest{Holds: slices.Repeat([]wire.HoldID{{Name: "a", Token: 1}}, 10_000)})
	const renewal = `{"method": "touch", "request": {"name": "a", "token": "1"}}`

	for name, tc := range map[string]struct {
		send    func(context.Context, *limitedNode) error
		atLeast uint64
	}{
		"unary": {func(ctx context.Context, n *limitedNode) error {
			_, err := n.client.Touch(ctx, padded)
			return err
		}, dispatch.CallBytes + 2*size},
		"http": {func(ctx context.Context, n *limitedNode) error {
			return n.request(ctx, "POST", "/v1/acquire", `{"name": "a"`+strings.Repeat(" ", size)+"}")
		}, dispatch.ExclusiveCallBytes + 2*size},
		// These two need more than the whole budget, and must be served nevertheless.
		"bulk renewal": {func(ctx context.Context, n *limitedNode) error {
			_, err := n.client.TouchAll(ctx, bulk)
			return err
		}, callBudget / 4},
		"batch": {func(ctx context.Context, n *limitedNode) error {
			return n.request(ctx, "POST", "/v1/batch", `{"calls": [`+strings.Repeat(renewal+",", 255)+renewal+"]}")
		}, callBudget / 4},
	} {
		runVirtual(t, name, func(t *testing.T) {
			n := serveLimited(t, nil)
			f := startFlood(t, 1, func(ctx context.Context) error { return tc.send(ctx, n) })
			if bytes, rejections := n.cfg.Waits.CallMemory(); bytes < tc.atLeast || rejections > 0 {
				t.Errorf("got %d reserved bytes and %d rejections, want at least %d bytes", bytes, rejections, tc.atLeast)
			}
			f.cancel()
			n.expectAllMemoryFree()
		})
	}
}

func TestAcquiresLeaveMemoryForAFullBatchOfRenewals(t *testing.T) {
	virtual(t, func(t *testing.T) {
		const renewal = `{"method": "touch", "request": {"name": "a", "token": "1"}}`
		n := serveLimited(t, nil)
		senders["unary"](n).flood(t, floodSize, wire.MethodAcquire).expectRejections(t, sema.ErrNotLeader)
		batch := startFlood(t, 1, func(ctx context.Context) error {
			return n.request(ctx, "POST", "/v1/batch", `{"calls": [`+strings.Repeat(renewal+",", 255)+renewal+"]}")
		})
		n.elect()
		batch.expectSuccess(t)
	})
}

// Without its undo, an acquire whose caller has left would block the lock for a whole TTL.
func TestUndoNeedsNoFurtherMemory(t *testing.T) {
	virtual(t, func(t *testing.T) {
		n := serveLimited(t, nil)
		var undone atomic.Bool
		var reservedForUndo atomic.Uint64
		n.elect()
		n.Intercept(func(ctx context.Context, req any, _ func() error) error {
			if _, isRelease := req.(wire.ReleaseRequest); isRelease {
				undone.Store(true)
				bytes, _ := n.cfg.Waits.CallMemory()
				reservedForUndo.Store(bytes)
				return nil
			}
			<-ctx.Done()
			return &sema.OutcomeUnknownError{Cause: ctx.Err()}
		})
		acquire := senders["http"](n).flood(t, 1, wire.MethodAcquire)
		senders["unary"](n).flood(t, floodSize, wire.MethodTouch).expectRejections(t, sema.ErrOverloaded)
		n.cfg.Waits.Bound(dispatch.CallBytes) // far less than is in use
		before, _ := n.cfg.Waits.CallMemory()
		acquire.cancel()
		time.Sleep(settleTime)
		if !undone.Load() || reservedForUndo.Load() != before {
			t.Errorf("undone: %v, with %d bytes reserved; want an undo in place of the acquire, with %d",
				undone.Load(), reservedForUndo.Load(), before)
		}
	})
}

// Most of these calls wait for their connection's limit on large responses, and have not reached the dispatcher.
func TestBlockedListsReserveMemory(t *testing.T) {
	virtual(t, func(t *testing.T) {
		n := serveLimited(t, func(cfg *transport.ServerConfig) { cfg.Waits.Bound(4 * callBudget) })
		list := func(ctx context.Context) error {
			_, err := n.client.List(ctx, &semav1.ListRequest{})
			return wire.ErrorFromStatus(err)
		}
		startFlood(t, clientport.MaxLargeAnswers, list)
		startFlood(t, 2*floodSize, list).expectRejections(t, sema.ErrNotLeader)
		n.expectAllMemoryFree()
	})
}

// The renewals that hang at a former leader fill the node. Each must still get its second try.
func TestHungHTTPRenewalsKeepTheirSecondTry(t *testing.T) {
	virtual(t, func(t *testing.T) {
		n := serveLimited(t, nil)
		n.Intercept(func(ctx context.Context, _ any, _ func() error) error {
			<-ctx.Done()
			return &sema.OutcomeUnknownError{Cause: ctx.Err()}
		})
		renewals := senders["http"](n).flood(t, floodSize, wire.MethodTouch)
		renewals.expectRejections(t, sema.ErrNotLeader)
		n.elect()
		renewals.expectSuccess(t)
	})
}

// A call without a goroutine reserves little memory, and has a share of its own.
func TestStartedCallsReserveMemory(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := newStarter()
		leader.Intercept(func(context.Context, any, func() error) error { return &sema.NotLeaderError{} })
		n := serveLimited(t, func(cfg *transport.ServerConfig) { cfg.Backend = leader })
		senders["unary"](n).flood(t, floodSize, wire.MethodAcquire).expectRejections(t, sema.ErrNotLeader)
		acquires := senders["stream"](n).flood(t, 200, wire.MethodAcquire)
		acquires.expectRejections(t, sema.ErrNotLeader)

		deposed := leader.next(t) // it would now need a goroutine to wait for the next leader
		deposed.Err = &sema.NotLeaderError{}
		deposed.By.Answered()
		time.Sleep(settleTime)
		acquires.expectRejections(t, sema.ErrNotLeader)
		for len(leader.started) > 0 {
			grant(leader.next(t))
		}
		acquires.expectSuccess(t)
		n.expectAllMemoryFree()
	})
}

func TestUnauthenticatedRequestsReserveNoMemory(t *testing.T) {
	virtual(t, func(t *testing.T) {
		waits := dispatch.NewWaits("n1", callBudget)
		var reserved uint64
		node := serveSecured(t, false, func(cfg *transport.ServerConfig) {
			cfg.Waits = waits
			cfg.MaxConns = 100
			cfg.HTTP = func(g *transport.Gateway) http.Handler {
				return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					_, release, _ := g.Backend(r).Reserve(r.Context(), wire.PriorityOrdinary, 0)
					defer release()
					reserved, _ = waits.CallMemory()
				})
			}
		})
		for token, want := range map[string]uint64{"": 0, string(shipping): dispatch.ExclusiveCallBytes} {
			client := adaptertest.Adapters["http"](t, adaptertest.Target{Addr: node.addr, Token: token, Dial: dialer(t)})
			client(testContext(t), validCall(wire.MethodTouch, "shipping/", 1))
			if synctest.Wait(); reserved != want {
				t.Errorf("token %q: got %d reserved bytes, want %d", token, reserved, want)
			}
		}
	})
}

// Watchers and waiters take nothing from each other's budgets, or from that of the other calls.
func TestWaitersAndWatchersWithoutLeaderStayWithinMemoryLimit(t *testing.T) {
	for _, protocol := range []string{"unary", "stream", "process"} {
		runVirtual(t, protocol, func(t *testing.T) {
			n := serveLimited(t, nil)
			send := senders[protocol](n)
			n.Intercept(nil)
			startFlood(t, floodSize, n.watch).expectRejections(t, sema.ErrFull)
			n.loseLeader()
			send.flood(t, floodSize, wire.MethodWait).expectRejections(t, sema.ErrFull)
			renewal := send.flood(t, 1, wire.MethodTouch)
			n.elect()
			renewal.expectSuccess(t)
		})
	}
}

// A wait beyond its budget consults the log about its attempt, and needs the memory of an acquire for that.
func TestHTTPWaitsWithoutLeaderStayWithinMemoryLimit(t *testing.T) {
	virtual(t, func(t *testing.T) {
		n := serveLimited(t, nil)
		waits := startFlood(t, floodSize, func(ctx context.Context) error {
			return n.request(ctx, "POST", "/v1/acquire", `{"name": "a", "wait": "1h", "attempt": "key"}`)
		})
		const admitted = callBudget/dispatch.ExclusiveWaitBytes + callBudget/8*5/dispatch.ExclusiveCallBytes
		if waiting := waits.expectRejections(t, sema.ErrNotLeader); waiting != admitted {
			t.Errorf("%d requests are waiting, want %d", waiting, admitted)
		}
		n.expectAllMemoryFree()
	})
}

// watch watches all names until that fails.
func (n *testNode) watch(ctx context.Context) error {
	stream, err := semav1.NewWatcherClient(n.conn).Watch(ctx, &semav1.WatchRequest{})
	for err == nil {
		_, err = stream.Recv()
	}
	return wire.ErrorFromStatus(err)
}

func TestWatchReleasesItsMemory(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serveWith(t, transport.ServerConfig{NodeID: "n1", Waits: dispatch.NewWaits("n1", 4*dispatch.WatchBytes)})
		for range 2 {
			watches := startFlood(t, 6, node.watch)
			if open := watches.expectRejections(t, sema.ErrFull); open != 5 {
				t.Errorf("%d watches are open, want 5", open)
			}
			watches.cancel()
			time.Sleep(settleTime)
		}
	})
}
