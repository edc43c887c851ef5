package transport_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// twoClients is a version of the rules that limits the identities "shipping" and "limited" to two
// clients each.
var twoClients = strings.ReplaceAll(strings.Replace(rules, `names: [""], rights: [read]}`, `names: [""], rights: [read, acquire]}`, 1),
	"limits: {", "limits: {clients: 2, ")

// grpcAdapters returns functions that make a call on a multiplexed stream and as a separate gRPC call.
func grpcAdapters(t *testing.T, conn *grpc.ClientConn) map[string]func(*wire.Call) {
	s := rpcclient.NewStream(conn)
	t.Cleanup(s.Close)
	onPosition := func(sema.Place) {}
	return map[string]func(*wire.Call){
		"multiplexed": func(c *wire.Call) { s.Do(testContext(t), c, 0, onPosition) },
		"unary": func(c *wire.Call) {
			c.Answer = c.Unary(testContext(t), semav1.NewSemaClient(conn), onPosition)
		},
	}
}

// attemptBy returns an attempt of the given client.
func attemptBy(client byte, seq uint64) sema.Attempt {
	return sema.Attempt{Client: sema.ClientID{client}, Seq: seq, LowestOpen: min(seq, 1)}
}

// attemptOf returns the attempt of a backend request.
func attemptOf(req any) sema.Attempt {
	switch req := req.(type) {
	case wire.AcquireRequest:
		return req.Attempt
	case fakenode.Wait:
		return req.Attempt
	case wire.TouchRequest:
		return req.Attempt
	case wire.TouchAllRequest:
		return req.Attempt
	case wire.ReleaseRequest:
		return req.Attempt
	}
	return sema.Attempt{}
}

// A client beyond its identity's limit can neither acquire a lock nor cancel an attempt. It can still
// renew and release by token, which needs no attempt.
func TestClientLimitRejectsOnlyNewAttempts(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		const x, y = "shipping/x", "shipping/y"
		none := sema.Attempt{}
		limit := &sema.LimitError{Of: "clients for identity shipping", Most: 2}
		for _, adapter := range []string{"multiplexed", "unary"} {
			g := serveSecured(t, true, nil)
			g.reload(twoClients)
			do := grpcAdapters(t, g.connect(shipping, nil))[adapter]
			var token uint64
			for _, step := range []struct {
				what     string
				method   wire.Method
				name     string
				by       sema.Attempt
				undo     bool
				received sema.Attempt // the attempt that reaches the backend, if err is nil
				err      error
			}{
				{"an acquire by the first", wire.MethodAcquire, x, attemptBy(1, 1), false, attemptBy(1, 1), nil},
				{"a wait by the second", wire.MethodWait, y, attemptBy(2, 1), false, attemptBy(2, 1), nil},
				{"an acquire by a third", wire.MethodAcquire, x, attemptBy(3, 1), false, none, limit},
				{"a wait by a third", wire.MethodWait, x, attemptBy(3, 1), false, none, limit},
				{"a cancellation by a third", wire.MethodRelease, x, attemptBy(3, 1), true, none, limit},
				{"a cancellation by the first", wire.MethodRelease, y, attemptBy(1, 7), true, attemptBy(1, 7), nil},
				{"a touch by a third", wire.MethodTouch, x, attemptBy(3, 0), false, none, nil},
				{"a touch by the second", wire.MethodTouch, x, attemptBy(2, 0), false, attemptBy(2, 0), nil},
				{"a get", wire.MethodGet, x, attemptBy(3, 1), false, none, nil},
				{"a denial, which comes first", wire.MethodAcquire, "billing/1", attemptBy(3, 1), false, none, sema.ErrDenied},
				{"a release by a third", wire.MethodRelease, x, attemptBy(3, 1), false, none, nil},
				{"an acquire by no client", wire.MethodAcquire, x, none, false, none, nil},
			} {
				before := len(g.Requests())
				c := &wire.Call{Method: step.method, Name: step.name, Owner: "o", Timeout: time.Minute, Token: token, Attempt: step.by}
				if step.undo {
					c.Token = 0
				}
				do(c)
				if step.method == wire.MethodAcquire && c.Err == nil {
					token = c.Info.Token
				}
				received := g.Requests()[before:]
				err := wire.ErrorFromStatus(c.Err)
				wrongAttempt := step.err == nil && (len(received) != 1 || attemptOf(received[0]) != step.received)
				forwardedDespiteError := step.err != nil && len(received) > 0
				if !matchesError(err, step.err) || wrongAttempt || forwardedDespiteError {
					t.Errorf("%s %s: %v, and the backend received %+v; want error %v or attempt %v", step.what, adapter, err, received, step.err, step.received)
				}
			}
		}
	})
}

// matchesError reports whether err matches want. For a LimitError, RetryAfter must be long but need not
// be equal.
func matchesError(err, want error) bool {
	var got, limit *sema.LimitError
	if errors.As(want, &limit) {
		return errors.As(err, &got) && got.Of == limit.Of && got.Most == limit.Most && got.RetryAfter > time.Hour
	}
	return errors.Is(err, want)
}

// A TouchAll from a client beyond the limit is executed without its client ID, even if part of it is
// denied.
func TestClientLimitAllowsTouchAll(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, nil)
		g.reload(twoClients)
		c := g.client(shipping)
		ctx := testContext(t)
		for client, want := range map[byte]sema.Attempt{1: attemptBy(1, 0), 2: attemptBy(2, 0)} {
			touchAll(t, ctx, g, c, client, want, "shipping/1")
		}
		touchAll(t, ctx, g, c, 3, sema.Attempt{}, "shipping/1")
		touchAll(t, ctx, g, c, 3, sema.Attempt{}, "shipping/1", "billing/1")
		touchAll(t, ctx, g, c, 1, attemptBy(1, 0), "shipping/1", "billing/1")
	})
}

func touchAll(t *testing.T, ctx context.Context, g *securedNode, c semav1.SemaClient, client byte, want sema.Attempt, names ...string) {
	t.Helper()
	m := &semav1.TouchAllRequest{Attempt: wire.AttemptToWire(attemptBy(client, 0), false)}
	for _, name := range names {
		m.Holds = append(m.Holds, &semav1.Hold{Name: name, Token: 1})
	}
	before := len(g.Requests())
	_, err := c.TouchAll(ctx, m)
	if received := g.Requests()[before:]; err != nil || len(received) != 1 || attemptOf(received[0]) != want {
		t.Errorf("%v by client %d: the backend received %+v, error %v; want attempt %v", names, client, received, err, want)
	}
}

// A call that the rate limit rejects does not count as a new client.
func TestClientLimitIgnoresRateLimitedCalls(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		for _, adapter := range []string{"multiplexed", "unary"} {
			g := serveSecured(t, true, nil)
			g.reload(twoClients)
			do := grpcAdapters(t, g.connect(limited, nil))[adapter]
			for range 15 { // far beyond the rate of one per second
				do(&wire.Call{Method: wire.MethodTouch, Name: "x", Token: 1, Attempt: attemptBy(1, 0)})
			}
			acquire := func(client byte) error {
				c := &wire.Call{Method: wire.MethodAcquire, Name: "x", Owner: "o", Timeout: time.Minute, Attempt: attemptBy(client, 1)}
				do(c)
				return wire.ErrorFromStatus(c.Err)
			}
			for client := byte(2); client < 4; client++ {
				var limit *sema.LimitError
				if err := acquire(client); !errors.As(err, &limit) || !strings.HasPrefix(limit.Of, "requests") {
					t.Errorf("%s, above the rate: %v", adapter, err)
				}
			}
			g.reload(strings.Replace(twoClients, "requests-per-second: 1, burst: 5", "requests-per-second: 1000000", 1))
			if err := acquire(4); err != nil {
				t.Errorf("%s, second client: %v", adapter, err)
			}
			if err := acquire(5); !errors.Is(err, sema.ErrLimit) {
				t.Errorf("%s, third client: %v", adapter, err)
			}
		}
	})
}
