package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// confusedNode returns successful responses that belong to other requests, without executing the real ones.
type confusedNode struct {
	*fakenode.Node
	wrong sema.Info    // the response
	left  atomic.Int64 // how many more responses are wrong
	dials atomic.Int64 // the client's connections
}

func (n *confusedNode) confused() bool { return n.left.Add(-1) >= 0 }

func (n *confusedNode) Acquire(ctx context.Context, req wire.AcquireRequest) (sema.Info, error) {
	if n.confused() {
		return n.wrong, nil
	}
	return n.Node.Acquire(ctx, req)
}

func (n *confusedNode) Wait(ctx context.Context, req wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	if n.confused() {
		return n.wrong, nil
	}
	return n.Node.Wait(ctx, req, onPosition)
}

func (n *confusedNode) Touch(ctx context.Context, req wire.TouchRequest) (sema.Info, error) {
	if n.confused() {
		return n.wrong, nil
	}
	return n.Node.Touch(ctx, req)
}

func (n *confusedNode) TouchAll(ctx context.Context, req wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	if n.confused() {
		return make([]wire.TouchOutcome, len(req.Holds)+1), nil
	}
	return n.Node.TouchAll(ctx, req)
}

// withConfusedNode runs a test once with a multiplexed stream, and once with unary calls.
func withConfusedNode(t *testing.T, name string, wrong sema.Info, test func(*testing.T, *confusedNode, *client.Client)) {
	for _, unary := range []bool{false, true} {
		t.Run(fmt.Sprint(name, ", unary ", unary), virtual(func(t *testing.T) {
			node := &confusedNode{Node: new(fakenode.Node), wrong: wrong}
			addr, kill, err := start("127.0.0.1:0", transport.ServerConfig{NodeID: "n1", Backend: node})
			testutil.Must(t, err)
			t.Cleanup(kill)
			dialer := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				node.dials.Add(1)
				return dialNode(ctx, addr)
			})
			test(t, node, dialWith(t, client.Config{Endpoints: []string{addr}, Unary: unary, DialOptions: []grpc.DialOption{dialer}}))
		}))
	}
}

func grantOf(name, owner string, token uint64, also ...sema.Part) sema.Info {
	info := sema.Info{Status: sema.Acquired, Name: name, Owner: owner, Token: token, Timeout: timeout}
	info.SetSharing(sema.Sharing{Terms: sema.Terms{Also: sema.NewParts(also...)}})
	return info
}

func TestAcquireIsRepeatedAfterAnotherRequestsResponse(t *testing.T) {
	b := sema.Part{Name: "b"}
	for name, wrong := range map[string]sema.Info{
		"other name":          grantOf("x", "me", 99, b),
		"other owner":         grantOf("a", "you", 99, b),
		"other second name":   grantOf("a", "me", 99, sema.Part{Name: "x"}),
		"missing second name": grantOf("a", "me", 99),
		"extra name":          grantOf("a", "me", 99, b, sema.Part{Name: "x"}),
		"other refusal":       {Status: sema.OwnedBySomeoneElse, Name: "x", Owner: "you", Token: 99},
	} {
		withConfusedNode(t, name, wrong, func(t *testing.T, node *confusedNode, c *client.Client) {
			for _, acquire := range []func(context.Context, string, client.LockOptions) (*client.Lock, error){c.TryLock, c.Lock} {
				node.left.Store(1)
				l, err := acquire(t.Context(), "a", client.LockOptions{Owner: "me", Also: []sema.Part{b}})
				testutil.Must(t, err)
				if want := node.Holder("a").Token; l.Token() != want {
					t.Fatalf("got token %d, want %d", l.Token(), want)
				}
				testutil.Must(t, l.Unlock(t.Context()))
			}
			if got := node.dials.Load(); got < 3 {
				t.Errorf("got %d connections, want a new one after each wrong response", got)
			}
		})
	}
}

func TestAnotherRequestsResponseDoesNotRenew(t *testing.T) {
	for name, wrong := range map[string]sema.Info{"other name": grantOf("x", "me", 1), "other token": grantOf("a", "me", 99)} {
		withConfusedNode(t, name, wrong, func(t *testing.T, node *confusedNode, c *client.Client) {
			if token := mustAcquire(t, c, "a").Token; token != 1 {
				t.Fatalf("the first token is %d, want 1", token)
			}
			node.left.Store(1)
			if info, err := c.Touch(t.Context(), "a"); err != nil || info.Name != "a" || info.Token != 1 {
				t.Errorf("after one wrong response: got %+v, %v", info, err)
			}
			node.left.Store(1000)
			if _, err := c.Touch(withTimeout(t, 5*time.Second), "a"); !errors.Is(err, sema.ErrOutcomeUnknown) {
				t.Errorf("with only wrong responses: got %v, want ErrOutcomeUnknown", err)
			}
		})
	}
}

func TestWrongResponsesDoNotExtendALease(t *testing.T) {
	// A wrapper hides the client's own renewer, so that Isolate calls Touch instead of TouchAll.
	for name, wrap := range map[string]func(*client.Client) sema.Service{
		"TouchAll": func(c *client.Client) sema.Service { return c },
		"Touch":    func(c *client.Client) sema.Service { return struct{ sema.Service }{c} },
	} {
		withConfusedNode(t, name, grantOf("x", "me", 1), func(t *testing.T, node *confusedNode, c *client.Client) {
			_, _ = sema.Isolate(t.Context(), wrap(c), "a", "me", func(ctx context.Context, _ sema.Info) (int, error) {
				node.left.Store(1)
				if time.Sleep(2 * timeout); ctx.Err() != nil {
					t.Errorf("after one wrong response: %v", context.Cause(ctx))
				}
				node.left.Store(1000)
				if time.Sleep(timeout); ctx.Err() == nil {
					t.Error("the lease has outlived its TTL")
				}
				return 0, nil
			}, sema.IsolateOptions{Timeout: timeout})
		})
	}
}
