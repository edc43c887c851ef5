package client_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

func TestFailoverRetriesSameAttempt(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		first := serve(t, nil)
		second := serve(t, nil)
		received := first.hang()
		c := dialWith(t, client.Config{Endpoints: []string{first.addr, second.addr}, TryTimeout: time.Minute})
		acquired := make(chan error, 1)
		go func() {
			_, err := c.Acquire(t.Context(), "a", "me", timeout)
			acquired <- err
		}()
		before := (<-received).(wire.AcquireRequest)
		first.kill()
		if err := <-acquired; err != nil {
			t.Fatal(err)
		}
		after := second.acquires()
		if len(after) != 1 || after[0].Attempt != before.Attempt || before.Retry || !after[0].Retry {
			t.Errorf("sent %+v and then %+v, want the same attempt, the second time as a retry", before, after)
		}
		mustAcquire(t, c, "b")
		if last := second.acquires()[1]; last.Retry || last.Attempt.Seq <= before.Attempt.Seq {
			t.Errorf("the next acquire was %+v", last)
		}
	})
}

func TestUnreachableClusterReturnsNoLeaderError(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		endpoints := []string{refusingAddr(t), refusingAddr(t), silentAddr(t)}
		c := dialWith(t, client.Config{Endpoints: endpoints, BackoffMax: 30 * time.Millisecond, TryTimeout: 100 * time.Millisecond})
		calls := map[string]func(ctx context.Context) error{
			"acquire": func(ctx context.Context) error { _, err := c.Acquire(ctx, "a", "me", timeout); return err },
			"touch":   func(ctx context.Context) error { _, err := c.TouchToken(ctx, "a", 1); return err },
			"release": func(ctx context.Context) error { return c.Release(ctx, "a") },
			"force":   func(ctx context.Context) error { _, err := c.ForceRelease(ctx, "a", 1); return err },
			"get":     func(ctx context.Context) error { _, err := c.Get(ctx, "a"); return err },
			"list":    func(ctx context.Context) error { _, err := c.List(ctx, sema.ListRequest{}); return err },
			"status":  func(ctx context.Context) error { _, err := c.Status(ctx); return err },
		}
		ctx := withTimeout(t, time.Second)
		var all sync.WaitGroup
		for what, call := range calls {
			all.Go(func() {
				err := call(ctx)
				if _, ok := errors.AsType[*client.NoLeaderError](err); !ok || !errors.Is(err, sema.ErrNoLeader) || !errors.Is(err, context.DeadlineExceeded) ||
					errors.Is(err, sema.ErrOutcomeUnknown) {
					t.Errorf("%s: got %v, want a NoLeaderError", what, err)
					return
				}
				for _, addr := range endpoints {
					if !strings.Contains(err.Error(), addr) {
						t.Errorf("%s: %q does not name %s", what, err, addr)
					}
				}
				claim := "no leader found"
				if what == "status" {
					claim = "cannot query any node, so the state of the cluster is unknown"
				}
				if text := err.Error(); !strings.HasPrefix(text, claim+": context deadline exceeded; tried ") ||
					!strings.Contains(text, "connection refused") {
					t.Errorf("%s: %q lacks the cause or the connection error", what, text)
				}
			})
		}
		all.Wait()
	})
}

func TestCanceledContextSendsNothing(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		why := errors.New("no longer wanted")
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(why)
		_, err := dial(t, node.addr).Acquire(ctx, "a", "me", timeout)
		if !errors.Is(err, sema.ErrNoLeader) || !errors.Is(err, context.Canceled) || !errors.Is(err, why) {
			t.Errorf("got %v", err)
		}
		if n := len(node.Requests()); n != 0 {
			t.Errorf("got %d requests, want 0", n)
		}
	})
}

var errHang = errors.New("no response")

// Whether a call that runs out of time has an unknown outcome depends on the results of all its tries.
func TestUnknownOutcomeIsDistinctFromFailure(t *testing.T) {
	calls := []struct {
		what     string
		readOnly bool
		make     func(ctx context.Context, c *client.Client) error
	}{
		{"acquire", false, func(ctx context.Context, c *client.Client) error {
			_, err := c.Acquire(ctx, "a", "me", timeout)
			return err
		}},
		{"touch", false, func(ctx context.Context, c *client.Client) error { _, err := c.TouchToken(ctx, "a", 1); return err }},
		{"release", false, func(ctx context.Context, c *client.Client) error { return c.Release(ctx, "a") }},
		{"get", true, func(ctx context.Context, c *client.Client) error { _, err := c.Get(ctx, "a"); return err }},
	}
	for _, tc := range []struct {
		what    string
		errs    []error // the context is canceled after the last one
		unknown bool
	}{
		{"no response", []error{errHang}, true},
		{"not the leader", []error{&sema.NotLeaderError{}}, false},
		{"overloaded", []error{sema.ErrOverloaded}, false},
		{"closed", []error{sema.ErrClosed}, false},
		{"unknown outcome", []error{fakenode.ErrLost}, true},
		{"no response, then rejected", []error{errHang, &sema.NotLeaderError{}}, true},
		{"unknown outcome, then overloaded twice", []error{fakenode.ErrLost, sema.ErrOverloaded, sema.ErrOverloaded}, true},
		{"rejected, then no response", []error{&sema.NotLeaderError{}, sema.ErrClosed, errHang}, true},
		{"internal error", []error{status.Error(codes.Internal, "no idea")}, true},
	} {
		t.Run(tc.what, virtual(func(t *testing.T) {
			var all sync.WaitGroup
			for _, call := range calls {
				all.Go(func() {
					addr, err := callWithErrors(t, tc.errs, call.make)
					unknown := tc.unknown && !call.readOnly
					if got := errors.Is(err, sema.ErrOutcomeUnknown); got != unknown {
						t.Errorf("%s: got %v, want unknown: %v", call.what, err, unknown)
					}
					if got := errors.Is(err, sema.ErrNoLeader); got == unknown {
						t.Errorf("%s: %v matches ErrNoLeader: %v", call.what, err, got)
					}
					if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), addr) {
						t.Errorf("%s: %v lacks the cause or the node's address", call.what, err)
					}
				})
			}
			all.Wait()
		}))
	}
}

// callWithErrors makes a call to a node that fails successive tries with errs, and then cancels the
// call's context. It returns the node's address and the call's error.
func callWithErrors(t *testing.T, errs []error, call func(context.Context, *client.Client) error) (addr string, err error) {
	node := serve(t, nil)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var received, failed atomic.Int64
	c := dialWith(t, client.Config{Endpoints: []string{node.addr}, TryTimeout: 400 * time.Millisecond, BackoffMax: 25 * time.Millisecond,
		Logger: onFailure(func(string) {
			if received.Load() > 0 && failed.Add(1) == int64(len(errs)) {
				cancel()
			}
		})})
	if _, err := c.Status(withTimeout(t, testutil.Timeout)); err != nil { // waits for the connection
		t.Error(err)
	}
	node.Intercept(func(ctx context.Context, _ any, _ func() error) error {
		if err := errs[received.Add(1)-1]; err != errHang {
			return err
		}
		<-ctx.Done()
		return ctx.Err()
	})
	return node.addr, call(ctx, c)
}

// onFailure returns a logger that calls notify for each failed try.
func onFailure(notify func(line string)) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: lines(func(line string) {
		if strings.Contains(line, "try failed") {
			notify(line)
		}
	})})
}

type lines func(line string)

func (l lines) Write(p []byte) (int, error) {
	l(string(p))
	return len(p), nil
}

func TestRetryRecoversLostGrant(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		var count atomic.Int64
		node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			if err := apply(); err != nil || count.Add(1) > 1 {
				return err
			}
			return fakenode.ErrLost
		})
		c := dial(t, node.addr)
		if info := mustAcquire(t, c, "a"); info.Token != 1 {
			t.Errorf("token %d: acquired twice", info.Token)
		}
		requests := node.acquires()
		if len(requests) != 2 || requests[0].Attempt != requests[1].Attempt || requests[0].Retry || !requests[1].Retry {
			t.Errorf("sent %+v, want one attempt and its retry", requests)
		}
	})
}

// The lock is gone before the response to its acquire arrives. The retry reports a finished attempt, so
// the client starts a new one.
func TestFinishedAttemptIsReplaced(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		var count atomic.Int64
		node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			err := apply()
			if count.Add(1) == 1 {
				node.End("a")
				return fakenode.ErrLost
			}
			return err
		})
		if info := mustAcquire(t, dial(t, node.addr), "a"); info.Token != 2 {
			t.Errorf("token %d, want that of the second attempt", info.Token)
		}
	})
}

// By the time a release is retried, another client may hold the semaphore.
func TestRepeatedReleaseSucceeds(t *testing.T) {
	for _, tc := range []struct {
		what    string
		release func(ctx context.Context, c *client.Client, token uint64) error
		want    error
	}{
		{"release", func(ctx context.Context, c *client.Client, _ uint64) error { return c.Release(ctx, "a") }, nil},
		{"release by token", func(ctx context.Context, c *client.Client, token uint64) error {
			released, err := c.ReleaseToken(ctx, "a", token)
			if !released {
				err = errors.Join(err, errors.New("released is false"))
			}
			return err
		}, nil},
		{"forced release", func(ctx context.Context, c *client.Client, token uint64) error {
			info, err := c.ForceRelease(ctx, "a", token)
			if info.Token != token || info.Status != sema.ForcedReleased {
				err = errors.Join(err, errors.New("wrong Info"))
			}
			return err
		}, nil},
		{"touch", func(ctx context.Context, c *client.Client, _ uint64) error { _, err := c.Touch(ctx, "a"); return err }, sema.ErrNotHeld},
	} {
		t.Run(tc.what, virtual(func(t *testing.T) {
			node := serve(t, nil)
			c := dial(t, node.addr)
			other := dial(t, node.addr)
			token := mustAcquire(t, c, "a").Token
			node.Intercept(func(_ context.Context, _ any, apply func() error) error {
				node.Intercept(nil)
				_ = apply()
				node.End("a") // needed for the renewal, which does not free the lock
				mustAcquire(t, other, "a")
				return fakenode.ErrLost
			})
			if err := tc.release(t.Context(), c, token); !errors.Is(err, tc.want) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
			if holder := node.Holder("a"); holder.Token != token+1 {
				t.Errorf("held by %+v, want the other client's lock", holder)
			}
		}))
	}
}

func TestRejectionsAreNotRetried(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		for _, nodeErr := range []error{
			&sema.InvalidError{Field: "name", Value: "x", Limit: "something else"},
			sema.ErrNotHeld, sema.ErrDenied, sema.ErrUnauthenticated, sema.ErrLimit, sema.ErrMembership, sema.ErrUpgrading,
		} {
			node := serve(t, nil)
			node.Intercept(func(context.Context, any, func() error) error { return nodeErr })
			_, err := dial(t, node.addr).Acquire(t.Context(), "a", "me", timeout) // no deadline, so the call must give up on its own
			if !apierror.Documented(err) || errors.Is(err, sema.ErrOutcomeUnknown) || err.Error() != nodeErr.Error() {
				t.Errorf("%v: got %v", nodeErr, err)
			}
			want := 1
			if nodeErr == sema.ErrUnauthenticated { // the endpoint may be a load balancer, and another node may accept the call
				want = 4
			}
			if n := len(node.Requests()); n != want {
				t.Errorf("%v: got %d requests, want %d", nodeErr, n, want)
			}
		}
	})
}

func TestRejectionAfterLostResponseIsUnknown(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		refused := &sema.InvalidError{Field: "name", Value: "x", Limit: "something else"}
		node.failNext(fakenode.ErrLost, refused)
		_, err := dial(t, node.addr).Acquire(t.Context(), "a", "me", timeout)
		if !errors.Is(err, sema.ErrOutcomeUnknown) || !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("got %v", err)
		}
	})
}

// A proxy cuts off each wait after 15 s. That does not count as a rejection, so the client keeps
// waiting until it gets the lock.
func TestWaitSurvivesProxyStreamTimeouts(t *testing.T) {
	testutil.Slow(t)
	for _, unary := range []bool{false, true} {
		runVirtual(t, func(t *testing.T) {
			node := serve(t, nil)
			mustAcquire(t, dial(t, node.addr), "a")
			waits := 0
			node.Intercept(func(ctx context.Context, req any, apply func() error) error {
				if _, ok := req.(fakenode.Wait); !ok {
					return apply()
				}
				if waits++; waits > 10 {
					node.End("a")
					return apply()
				}
				select {
				case <-time.After(15 * time.Second):
				case <-ctx.Done():
				}
				return status.Error(codes.PermissionDenied, "no")
			})
			c := dialWith(t, client.Config{Endpoints: []string{node.addr}, Unary: unary})
			if l, err := c.Lock(t.Context(), "a", client.LockOptions{}); err != nil {
				t.Errorf("unary %v, after %d waits: %v", unary, waits, err)
			} else if err := l.Unlock(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

// The endpoint is a gRPC server without Sema's services.
func TestUnrelatedGRPCServerReturnsUnimplemented(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		if _, err := dial(t, serveGRPC(t, grpc.NewServer())).Get(t.Context(), "a"); status.Code(err) != codes.Unimplemented {
			t.Errorf("got %v, want Unimplemented", err)
		}
	})
}

// The response to a release is lost, and the retry finds the semaphore free. That counts as success.
func TestRetriedReleaseOfFreeSemaphoreSucceeds(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		c := dial(t, node.addr)
		loseOne := func() {
			node.Intercept(func(_ context.Context, _ any, apply func() error) error {
				node.Intercept(nil)
				_ = apply()
				return fakenode.ErrLost
			})
		}
		l, err := c.Lock(t.Context(), "a", client.LockOptions{})
		if err != nil {
			t.Fatal(err)
		}
		loseOne()
		if err := l.Unlock(t.Context()); err != nil {
			t.Errorf("unlock: %v", err)
		}
		token := mustAcquire(t, c, "a").Token
		loseOne()
		if released, err := c.ReleaseToken(t.Context(), "a", token); !released || err != nil {
			t.Errorf("release by token: %v, %v", released, err)
		}
	})
}
