package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// proxy is a gRPC proxy in front of a node. It can reject calls, and modify or replace their responses.
type proxy struct {
	addr string
	node *grpc.ClientConn

	reject       atomic.Pointer[error]               // if set, fails every call without forwarding it
	corrupt      atomic.Pointer[func([]byte) []byte] // if set, modifies every response
	mu           sync.Mutex
	replacements []error // errors that replace the node's next responses
}

// startProxy starts a proxy for the node at target.
func startProxy(t testing.TB, target string) *proxy {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+target, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(dialNode), grpc.WithDefaultCallOptions(grpc.ForceCodecV2(rawBytes{})))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	p := &proxy{node: conn}
	server := grpc.NewServer(grpc.ForceServerCodecV2(rawBytes{}), grpc.UnknownServiceHandler(p.forward),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}))
	p.addr = serveGRPC(t, server)
	return p
}

// replaceResponses replaces the node's next responses with errors.
func (p *proxy) replaceResponses(by ...error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replacements = by
}

// nextReplacement returns the error that replaces the next response, or nil.
func (p *proxy) nextReplacement() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.replacements) == 0 {
		return nil
	}
	err := p.replacements[0]
	p.replacements = p.replacements[1:]
	return err
}

func (p *proxy) forward(_ any, from grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(from)
	if err := p.reject.Load(); err != nil {
		if !strings.HasSuffix(method, "/Exchange") { // otherwise the rejection could arrive before the request is sent
			_ = from.RecvMsg(new([]byte))
		}
		return *err
	}
	ctx, cancel := context.WithCancel(from.Context())
	defer cancel()
	to, err := p.node.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}
	go func() { // exits when the call ends
		for {
			var m []byte
			if err := from.RecvMsg(&m); err != nil {
				_ = to.CloseSend()
				return
			}
			if to.SendMsg(&m) != nil {
				return
			}
		}
	}()
	for {
		var m []byte
		if err := to.RecvMsg(&m); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := p.nextReplacement(); err != nil {
			return err
		}
		if garble := p.corrupt.Load(); garble != nil {
			m = (*garble)(m)
		}
		if err := from.SendMsg(&m); err != nil {
			return err
		}
	}
}

// rawBytes is a codec that forwards messages without decoding them.
type rawBytes struct{}

func (rawBytes) Name() string { return "proto" }

func (rawBytes) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(*v.(*[]byte))}, nil
}

func (rawBytes) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*[]byte) = data.Materialize()
	return nil
}

// withStreamAndUnary runs a test through a proxy in virtual time, once with a multiplexed stream and
// once with unary calls.
func withStreamAndUnary(t *testing.T, test func(t *testing.T, unary bool, node *testNode, p *proxy, c *client.Client)) {
	for _, unary := range []bool{false, true} {
		t.Run(fmt.Sprint("unary ", unary), virtual(func(t *testing.T) {
			node := serve(t, nil)
			p := startProxy(t, node.addr)
			test(t, unary, node, p, dialWith(t, client.Config{Endpoints: []string{p.addr}, Unary: unary, TryTimeout: time.Minute}))
		}))
	}
}

// The node grants the lock, but the proxy returns an error. The client retries the same attempt until
// it gets the node's response.
func TestProxyErrorIsRetried(t *testing.T) {
	testutil.Slow(t)
	withStreamAndUnary(t, func(t *testing.T, _ bool, node *testNode, p *proxy, c *client.Client) {
		for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
			name := code.String()
			before := len(node.acquires())
			rejection := status.Error(code, "no")
			p.replaceResponses(rejection, rejection)
			info := mustAcquire(t, c, name)
			tries := node.acquires()[before:]
			if holder := node.Holder(name); holder.Token != info.Token || len(tries) != 3 {
				t.Fatalf("%v: got token %d after %d tries, want token %d after 3", code, info.Token, len(tries), holder.Token)
			}
			for i, try := range tries {
				if try.Attempt != tries[0].Attempt || try.Retry != (i > 0) {
					t.Errorf("%v: try %d was %+v after %+v", code, i, try, tries[0])
				}
			}
		}
	})
}

// The node grants the lock, but the proxy replaces every response with an error until the call gives
// up. The next call finds the lock.
func TestLockIsRecoveredAfterProxyErrors(t *testing.T) {
	withStreamAndUnary(t, func(t *testing.T, _ bool, node *testNode, p *proxy, c *client.Client) {
		always := slices.Repeat([]error{status.Error(codes.PermissionDenied, "no")}, 100)
		for name, next := range map[string]func() error{
			"acquired": func() error { _, err := c.Acquire(t.Context(), "acquired", "me", timeout); return err },
			"released": func() error { return c.Release(t.Context(), "released") },
		} {
			p.replaceResponses(always...)
			if _, err := c.Acquire(t.Context(), name, "me", timeout); !errors.Is(err, sema.ErrOutcomeUnknown) {
				t.Fatalf("got %v, want ErrOutcomeUnknown", err)
			}
			p.replaceResponses()
			granted := node.Holder(name).Token
			if err := next(); err != nil || granted == 0 {
				t.Errorf("%s: token %d, then %v", name, granted, err)
			}
			holder := node.Holder(name).Token
			notHeld := name == "acquired" && holder != granted
			stillHeld := name == "released" && holder != 0
			if notHeld || stillHeld {
				t.Errorf("%s: token %d was granted, but the holder has token %d", name, granted, holder)
			}
		}
		p.replaceResponses(always[:6]...) // few enough that the undo succeeds
		if _, err := c.TryLock(t.Context(), "a", client.LockOptions{}); err == nil || errors.Is(err, sema.ErrOutcomeUnknown) || node.Holder("a").Token != 0 {
			t.Errorf("TryLock = %v with holder %+v, want a definite failure and a free semaphore", err, node.Holder("a"))
		}
	})
}

// If a proxy rejects every call, each call gives up on its own, and its error has the proxy's address
// and message.
func TestCallsGiveUpIfProxyRejectsEverything(t *testing.T) {
	testutil.Slow(t)
	for code := codes.OK; code <= codes.Unauthenticated; code++ {
		if wire.Refuses(code) {
			t.Run(code.String(), func(t *testing.T) {
				withStreamAndUnary(t, func(t *testing.T, unary bool, node *testNode, p *proxy, c *client.Client) {
					testRejectEverything(t, code, unary, node, p, c)
				})
			})
		}
	}
}

func testRejectEverything(t *testing.T, code codes.Code, unary bool, node *testNode, p *proxy, c *client.Client) {
	rejection := status.Error(code, "RBAC: access denied")
	p.reject.Store(&rejection)
	var all sync.WaitGroup
	for what, call := range allCalls(c) {
		all.Go(func() {
			err := call(t.Context()) // no deadline
			unknown := errors.Is(err, sema.ErrOutcomeUnknown)
			unknownForRead := unknown && readOnly[what]
			if unknown == errors.Is(err, sema.ErrNoLeader) || unknownForRead {
				t.Errorf("%s: %v", what, err)
			}
			if !unknown && unary && !readOnly[what] && what != "remove" { // RemoveNode starts with a read
				t.Errorf("%s: got %v, want ErrOutcomeUnknown because the request was sent", what, err)
			}
			if err == nil || status.Code(err) != code || !strings.Contains(err.Error(), p.addr+" ("+code.String()+": RBAC: access denied)") {
				t.Errorf("%s: %v lacks the proxy's address or message", what, err)
			}
		})
	}
	all.Wait()
	if n := len(node.Requests()); n != 0 {
		t.Errorf("the node got %d requests, want 0", n)
	}
	p.reject.Store(nil)
	mustAcquire(t, c, "a")
}

// A call that was never sent had no effect, so its outcome must not be reported as unknown.
func TestUnsentCallHasAKnownOutcome(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		for _, unary := range []bool{false, true} {
			c := dialWith(t, client.Config{Endpoints: []string{node.addr}, Unary: unary, TokenSource: client.TokenFile("no such file")})
			_, err := c.Acquire(t.Context(), "a", "me", timeout)
			if !errors.Is(err, sema.ErrUnauthenticated) || errors.Is(err, sema.ErrOutcomeUnknown) || !strings.Contains(err.Error(), "no such file") {
				t.Errorf("without a token, unary %v: %v", unary, err)
			}
		}
		c := dialWith(t, client.Config{Endpoints: []string{node.addr}, Unary: true,
			DialOptions: []grpc.DialOption{grpc.WithDefaultCallOptions(grpc.MaxCallSendMsgSize(10))}})
		if _, err := c.Acquire(t.Context(), "a", "me", timeout); !errors.Is(err, sema.ErrNoLeader) || status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a message that is too large to send: %v", err)
		}
		if n := len(node.Requests()); n != 0 {
			t.Errorf("the node got %d requests, want 0", n)
		}
	})
}
