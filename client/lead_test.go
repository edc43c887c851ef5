package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// leadOnce calls work for one term, and returns nil if it was called.
func leadOnce(ctx context.Context, c *client.Client, name string, opts client.LockOptions, work func(*client.Lock)) error {
	errDone := errors.New("the term is over")
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	err := c.Lead(ctx, name, opts, func(_ context.Context, lock *client.Lock) error {
		work(lock)
		stop(errDone)
		return nil
	})
	if errors.Is(err, errDone) {
		return nil
	}
	return err
}

// A candidate is one call of Lead for "leader".
type candidate struct {
	cancel context.CancelFunc
	ended  chan struct{}
	err    error // valid once ended is closed
	terms  atomic.Int64
}

// startCandidate calls Lead in the background, and waits until it is elected, queued or has failed.
func startCandidate(t *testing.T, c *client.Client, work func(context.Context, *client.Lock) error) *candidate {
	ctx, cancel := context.WithCancel(t.Context())
	started := &candidate{cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(started.ended)
		started.err = c.Lead(ctx, "leader", client.LockOptions{}, func(ctx context.Context, lock *client.Lock) error {
			started.terms.Add(1)
			return work(ctx, lock)
		})
	}()
	synctest.Wait()
	return started
}

func (c *candidate) stop() {
	c.cancel()
	<-c.ended
}

// result returns the error of Lead, or nil if it is still running.
func (c *candidate) result() error {
	synctest.Wait()
	select {
	case <-c.ended:
		return c.err
	default:
		return nil
	}
}

func leadUntilCanceled(ctx context.Context, _ *client.Lock) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestLeadRejectsInvalidArguments(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		work := func(*client.Lock) { t.Error("the work was called") }
		for _, opts := range []client.LockOptions{{Wait: time.Second}, {Permits: 2}, {Shared: true}, {TTL: -1}} {
			if err := leadOnce(t.Context(), c, "leader", opts, work); !errors.Is(err, sema.ErrInvalid) {
				t.Errorf("%+v: got %v, want ErrInvalid", opts, err)
			}
		}
		if err := leadOnce(t.Context(), c, "", client.LockOptions{}, work); !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("empty name: got %v, want ErrInvalid", err)
		}
	})
}

func TestLeadKeepsLockUntilWorkReturns(t *testing.T) {
	for name, end := range map[string]func(*fakenode.Node, *candidate){
		"revoked":  func(node *fakenode.Node, _ *candidate) { node.RevokeHolder("leader", time.Hour) },
		"canceled": func(_ *fakenode.Node, leader *candidate) { leader.cancel() },
	} {
		t.Run(name, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				notified := make(chan struct{}, 2) // a revoked leader can get a second term when the test ends
				finish := make(chan struct{})
				leader := startCandidate(t, c, func(ctx context.Context, _ *client.Lock) error {
					<-ctx.Done()
					notified <- struct{}{}
					<-finish
					return nil
				})
				defer leader.stop()
				follower := startCandidate(t, c, leadUntilCanceled)
				defer follower.stop()

				end(node, leader)
				<-notified
				time.Sleep(10 * time.Minute)
				if err := leader.result(); err != nil || follower.terms.Load() != 0 {
					t.Errorf("while the work ran, Lead returned %v and the follower had %d terms", err, follower.terms.Load())
				}
				close(finish)
				synctest.Wait()
				if follower.terms.Load() != 1 {
					t.Error("the follower did not take over at once")
				}
			})
		})
	}
}

func TestLeadHandsOverInQueueOrder(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		elected := make(chan string, 10)
		var candidates []*candidate
		for _, name := range []string{"a", "b", "c"} {
			candidates = append(candidates, startCandidate(t, c, func(ctx context.Context, _ *client.Lock) error {
				elected <- name
				select {
				case <-ctx.Done():
				case <-time.After(time.Minute):
				}
				return nil
			}))
		}
		began := time.Now()
		got := []string{<-elected, <-elected, <-elected, <-elected}
		if want := []string{"a", "b", "c", "a"}; !slices.Equal(got, want) || time.Since(began) != 3*time.Minute {
			t.Errorf("the leaders in %v were %q, want %q in 3m", time.Since(began), got, want)
		}
		for _, each := range candidates {
			each.stop()
			if !errors.Is(each.err, context.Canceled) {
				t.Errorf("Lead returned %v, want the cause of its context", each.err)
			}
		}
		if holder := node.Holder("leader"); holder.Token != 0 {
			t.Errorf("the lock is still held: %+v", holder)
		}
	})
}

func TestLeadQueuesAgainOnlyAfterWorkReturns(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		finish := make(chan struct{})
		leader := startCandidate(t, c, func(ctx context.Context, _ *client.Lock) error {
			<-finish
			<-ctx.Done()
			return nil
		})
		defer leader.stop()
		node.End("leader")
		time.Sleep(time.Hour)
		if holder := node.Holder("leader"); holder.Token != 0 {
			t.Errorf("a leader whose work hangs was elected again: %+v", holder)
		}
		close(finish)
		synctest.Wait()
		if terms := leader.terms.Load(); terms != 2 {
			t.Errorf("%d terms after the work returned, want 2", terms)
		}
	})
}

func TestLeadLogsFailedWorkWithoutLogger(t *testing.T) {
	var log testutil.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	synctest.Test(t, func(t *testing.T) {
		local := transport.NewLocal(transport.ServerConfig{NodeID: "fake", Backend: new(fakenode.Node)})
		defer local.Stop()
		c := client.NewLocal(local, nil)
		defer c.Close()
		leader := startCandidate(t, c, func(context.Context, *client.Lock) error { return errors.New("no database") })
		time.Sleep(9500 * time.Millisecond)
		leader.stop()
		if warnings := strings.Count(log.String(), "no database"); leader.terms.Load() != 10 || warnings != 10 {
			t.Errorf("%d terms and %d warnings, want one of each per second:\n%s", leader.terms.Load(), warnings, &log)
		}
	})
}

func TestLeadLogsEachLossOnce(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	outage := func(context.Context, any, func() error) error { return &sema.NotLeaderError{} }
	for name, tc := range map[string]struct {
		event func(*fakenode.Node)
		drain time.Duration // how long the work continues after the event
		want  int
	}{
		"no loss":             {func(*fakenode.Node) {}, time.Minute, 0},
		"found by a renewal":  {func(node *fakenode.Node) { node.End("leader") }, time.Minute, 1},
		"found by the unlock": {func(node *fakenode.Node) { node.End("leader") }, 0, 1},
		"revocation":          {func(node *fakenode.Node) { node.RevokeHolder("leader", time.Hour) }, time.Minute, 1},
		"outage":              {func(node *fakenode.Node) { node.Intercept(outage) }, time.Minute, 1},
	} {
		for _, hasLogger := range []bool{false, true} {
			for _, duringShutdown := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/logger=%v/shutdown=%v", name, hasLogger, duringShutdown), func(t *testing.T) {
					var log testutil.Buffer
					slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
					var logger hclog.Logger
					if hasLogger {
						logger = hclog.New(&hclog.LoggerOptions{Output: &log})
					}
					synctest.Test(t, func(t *testing.T) {
						node := new(fakenode.Node)
						local := transport.NewLocal(transport.ServerConfig{NodeID: "fake", Backend: node})
						defer local.Stop()
						c := client.NewLocal(local, logger)
						defer c.Close()
						drained := make(chan struct{})
						leader := startCandidate(t, c, func(context.Context, *client.Lock) error { <-drained; return nil })
						if duringShutdown {
							leader.cancel()
						}
						tc.event(node)
						time.Sleep(tc.drain)
						close(drained)
						leader.stop()
					})
					if got := len(lossWarning.FindAllString(log.String(), -1)); got != tc.want {
						t.Errorf("got %d warnings of a loss, want %d:\n%s", got, tc.want, &log)
					}
				})
			}
		}
	}
}

// lossWarning matches the message in the formats of slog and hclog.
var lossWarning = regexp.MustCompile(`msg="lock lost"|\[WARN\] +lock lost`)

func TestLeadReleasesLockAtPanic(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		defer func() {
			if value, holder := recover(), node.Holder("leader"); value != "bug" || holder.Token != 0 {
				t.Errorf("recovered %v; holder: %+v", value, holder)
			}
		}()
		_ = leadOnce(t.Context(), c, "leader", client.LockOptions{}, func(*client.Lock) { panic("bug") })
	})
}

func TestLeadEndsOnlyAtPermanentErrors(t *testing.T) {
	for name, tt := range map[string]struct{ reject, want error }{
		"full":            {&sema.FullError{}, nil},
		"denied":          {&sema.DeniedError{}, sema.ErrDenied},
		"unauthenticated": {sema.ErrUnauthenticated, sema.ErrUnauthenticated},
	} {
		t.Run(name, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				node.Intercept(func(_ context.Context, req any, apply func() error) error {
					if _, ok := req.(fakenode.Wait); ok {
						return tt.reject
					}
					return apply()
				})
				rejected := startCandidate(t, c, leadUntilCanceled)
				defer rejected.stop()
				time.Sleep(time.Minute)
				node.Intercept(nil)
				time.Sleep(time.Minute)
				elected := rejected.terms.Load() > 0
				if err := rejected.result(); !errors.Is(err, tt.want) || elected != (tt.want == nil) {
					t.Errorf("Lead returned %v, want %v; elected: %v", err, tt.want, elected)
				}
			})
		})
	}
}

func TestLeadEndsWhenClientCloses(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		leader := startCandidate(t, c, leadUntilCanceled)
		follower := startCandidate(t, c, leadUntilCanceled)
		testutil.Must(t, c.Close())
		for _, each := range []*candidate{leader, follower} {
			<-each.ended
			if !errors.Is(each.err, sema.ErrClosed) {
				t.Errorf("Lead returned %v, want ErrClosed", each.err)
			}
		}
	})
}

// A token source can fail for a while, on all candidates at once.
func TestLeadRetriesAuthenticationThatOnceSucceeded(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		leader := startCandidate(t, c, leadUntilCanceled)
		defer leader.stop()
		follower := startCandidate(t, c, leadUntilCanceled)
		defer follower.stop()
		time.Sleep(time.Minute) // after a long wait, the follower must renew its grant before its term begins

		node.Intercept(func(_ context.Context, req any, apply func() error) error {
			switch req.(type) {
			case fakenode.Wait, wire.TouchRequest:
				return sema.ErrUnauthenticated
			}
			return apply()
		})
		node.End("leader")
		time.Sleep(time.Minute)
		if err := errors.Join(leader.result(), follower.result()); err != nil {
			t.Errorf("Lead returned %v, want it to continue", err)
		}
		node.Intercept(nil)
		time.Sleep(time.Minute)
		if terms := leader.terms.Load() + follower.terms.Load(); terms != 2 {
			t.Errorf("%d terms, want 2", terms)
		}
	})
}

func TestLeadNotifiesOfQueuePosition(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		leader := startCandidate(t, c, leadUntilCanceled)
		defer leader.stop()
		opts := client.LockOptions{Notify: func(sema.Place) { leader.cancel() }}
		testutil.Must(t, leadOnce(withTimeout(t, time.Hour), c, "leader", opts, func(*client.Lock) {}))
	})
}
