package client_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// embeddingClient is a program's wrapper that has all methods of a Client.
type embeddingClient struct{ *client.Client }

// forkingClient is a wrapper whose forks are also wrapped, so Isolate must use its Service methods.
type forkingClient struct{ *client.Client }

func (c forkingClient) Fork() sema.Service {
	return struct{ sema.Waiter }{c.Client.Fork().(sema.Waiter)}
}

// isolatedServices lists the ways to pass a client to Isolate, with their wind-down at the default TTL.
var isolatedServices = map[string]struct {
	of       func(*client.Client) sema.Service
	windDown time.Duration
}{
	"client":            {func(c *client.Client) sema.Service { return c }, 3 * time.Second},
	"fork":              {(*client.Client).Fork, 3 * time.Second},
	"embedding wrapper": {func(c *client.Client) sema.Service { return embeddingClient{c} }, 3 * time.Second},
	"forking wrapper":   {func(c *client.Client) sema.Service { return forkingClient{c} }, 0},
	"plain wrapper":     {func(c *client.Client) sema.Service { return struct{ sema.Service }{c} }, 0},
}

// isolateA runs work under the lock "a".
func isolateA(ctx context.Context, svc sema.Service, opts sema.IsolateOptions, work func(context.Context, sema.Info)) error {
	_, err := sema.Isolate(ctx, svc, "a", "me", func(ctx context.Context, hold sema.Info) (none struct{}, err error) {
		work(ctx, hold)
		return none, nil
	}, opts)
	return err
}

func mustNotWork(t *testing.T) func(context.Context, sema.Info) {
	return func(context.Context, sema.Info) { t.Error("the work started") }
}

func wantFree(t *testing.T, node *fakenode.Node) {
	t.Helper()
	if holder := node.Holder("a"); holder.Token != 0 {
		t.Errorf("the lock is still held: %+v", holder)
	}
}

// Isolate also reports the loss if the release then succeeds, because the work was interrupted.
func TestIsolateHasTheWindDownOfLock(t *testing.T) {
	for name, svc := range isolatedServices {
		t.Run(name, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				node.Intercept(func(ctx context.Context, req any, apply func() error) error {
					switch req.(type) {
					case wire.TouchRequest, wire.TouchAllRequest:
						<-ctx.Done()
						return ctx.Err()
					}
					return apply()
				})
				start := time.Now()
				err := isolateA(t.Context(), svc.of(c), sema.IsolateOptions{}, func(ctx context.Context, _ sema.Info) {
					<-ctx.Done()
					want := 29690*time.Millisecond - svc.windDown
					if took := time.Since(start); took != want || context.Cause(ctx) != sema.ErrLost {
						t.Errorf("canceled after %v with %v, want %v and ErrLost", took, context.Cause(ctx), want)
					}
				})
				if !errors.Is(err, sema.ErrLost) {
					t.Errorf("got %v, want ErrLost", err)
				}
				wantFree(t, node)
			})
		})
	}
}

func TestIsolateReportsCutoffAndReleases(t *testing.T) {
	for name, svc := range isolatedServices {
		t.Run(name, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				err := isolateA(t.Context(), svc.of(c), sema.IsolateOptions{}, func(ctx context.Context, hold sema.Info) {
					if _, err := node.Revoke(ctx, wire.RevokeRequest{Name: "a", Token: hold.Token, Grace: time.Minute}); err != nil {
						t.Fatal(err)
					}
					<-ctx.Done()
				})
				if err == nil || err.Error() != sema.ErrRevoked.Error() {
					t.Errorf("got %v, want only ErrRevoked", err)
				}
				wantFree(t, node)
			})
		})
	}
}

func TestIsolateReportsLossThatOnlyTheReleaseFinds(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		err := isolateA(t.Context(), c, sema.IsolateOptions{}, func(context.Context, sema.Info) { node.End("a") })
		if !errors.Is(err, sema.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
	})
}

func TestIsolateNotifiesOfFailedRelease(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		var notified string
		err := isolateA(t.Context(), c, sema.IsolateOptions{Notify: func(line string) { notified += line }}, func(context.Context, sema.Info) {
			node.Intercept(func(context.Context, any, func() error) error { return sema.ErrOverloaded })
		})
		if err != nil || !strings.Contains(notified, "will expire within 30s") {
			t.Errorf("got %v and the message %q, want only a message", err, notified)
		}
	})
}

func TestReadsReportTheLockOfIsolateAsAnotherClients(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		err := isolateA(t.Context(), c, sema.IsolateOptions{}, func(ctx context.Context, hold sema.Info) {
			if got, err := c.Get(ctx, "a"); err != nil || got.Token != hold.Token || got.Status != sema.OwnedBySomeoneElse {
				t.Errorf("got %+v, %v, want OwnedBySomeoneElse", got, err)
			}
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestIsolateKeepsTheLockOptionsOfItsService(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		terms := sema.Terms{Permits: 4, Weight: 2}
		err := isolateA(t.Context(), c.WithTerms(terms), sema.IsolateOptions{}, func(_ context.Context, hold sema.Info) {
			if got := hold.Sharing().Terms; got != terms {
				t.Errorf("got %+v, want %+v", got, terms)
			}
		})
		if err != nil {
			t.Error(err)
		}
		err = isolateA(t.Context(), c.WithTerms(sema.Terms{Permits: -1}), sema.IsolateOptions{}, mustNotWork(t))
		if !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("got %v, want ErrInvalid", err)
		}
	})
}

// The lock is granted while Notify runs. A release would keep it for the minimum hold time.
func TestIsolateUndoesLockThatTheWorkCannotUse(t *testing.T) {
	for name, panics := range map[string]bool{"context is canceled": false, "Notify panics": true} {
		t.Run(name, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				first := lock(t, c, "a", client.LockOptions{})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				notify := func(string) {
					unlock(t, first)
					synctest.Wait()
					if owner := node.Holder("a").Owner; owner != "me" {
						t.Errorf("the holder is %q, want the waiter", owner)
					}
					if panics {
						panic("of Notify")
					}
					cancel()
				}
				defer func() {
					if r := recover(); (r != nil) != panics {
						t.Errorf("recovered %v", r)
					}
					wantFree(t, node)
				}()
				err := isolateA(ctx, c, sema.IsolateOptions{AtLeast: time.Hour, Notify: notify}, mustNotWork(t))
				if !errors.Is(err, context.Canceled) {
					t.Errorf("got %v, want context.Canceled", err)
				}
			})
		})
	}
}
