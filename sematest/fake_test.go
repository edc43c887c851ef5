package sematest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/sematest"
	"github.com/semanode/sema/testcluster"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The fake passes the same contract tests as a real cluster.
func TestContract(t *testing.T) {
	for what, open := range map[string]func(*sematest.Fake) sema.Service{
		"clients": func(f *sematest.Fake) sema.Service { return f.NewClient() },
		"forks":   func(f *sematest.Fake) sema.Service { return f.Fork() },
	} {
		t.Run(what, func(t *testing.T) {
			testcluster.TestService(t, func(t *testing.T, check testcluster.Check) {
				synctest.Test(t, func(t *testing.T) {
					f := sematest.New(t)
					check(t, func() sema.Service { return open(f) })
				})
			})
		})
	}
}

// holders lists the ways to hold "a" with a TTL of 30 s. Each returns the lock's context, or nil if the
// lock is not renewed.
var holders = map[string]func(t *testing.T, c *client.Client) context.Context{
	"acquire": func(t *testing.T, c *client.Client) context.Context {
		if info, err := c.Acquire(t.Context(), "a", "holder", 30*time.Second); err != nil || info.Status != sema.Acquired {
			t.Fatal(info, err)
		}
		return nil
	},
	"lock": func(t *testing.T, c *client.Client) context.Context {
		l, err := c.Lock(t.Context(), "a", client.LockOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return l.Context()
	},
	"try lock": func(t *testing.T, c *client.Client) context.Context {
		l, err := c.TryLock(t.Context(), "a", client.LockOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return l.Context()
	},
	"isolate": func(t *testing.T, c *client.Client) context.Context {
		began := make(chan context.Context)
		end := make(chan struct{})
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_, _ = sema.Isolate(context.Background(), c, "a", "holder", func(ctx context.Context, _ sema.Info) (int, error) {
				began <- ctx
				<-end
				return 0, nil
			}, sema.IsolateOptions{})
		}()
		t.Cleanup(func() { close(end); <-ended })
		return <-began
	},
}

func TestAdvance(t *testing.T) {
	for what, hold := range holders {
		t.Run(what, func(t *testing.T) {
			f := sematest.New(t)
			holder := f.NewClient()
			work := hold(t, holder)
			f.Advance(15 * time.Second)
			if l, err := f.TryLock(t.Context(), "a", client.LockOptions{}); !errors.Is(err, sema.ErrHeld) {
				t.Fatalf("after 15 of 30 s: %v, %v", l, err)
			}
			f.Advance(16 * time.Second)
			if work != nil {
				f.Advance(time.Hour)
			}
			l, err := f.TryLock(t.Context(), "a", client.LockOptions{})
			if work == nil {
				if err != nil {
					t.Fatalf("TryLock after the TTL: %v", err)
				}
				return
			}
			if !errors.Is(err, sema.ErrHeld) || work.Err() != nil {
				t.Fatalf("TryLock of a renewed lock = %v, %v, want ErrHeld; holder's context: %v", l, err, work.Err())
			}
			_ = holder.Close() // simulates a crash
			f.Advance(31 * time.Second)
			if _, err := f.TryLock(t.Context(), "a", client.LockOptions{}); err != nil {
				t.Errorf("TryLock after the holder crashed: %v", err)
			}
		})
	}
}

func TestAdvanceGrantsToWaiter(t *testing.T) {
	f := sematest.New(t)
	holders["acquire"](t, f.NewClient())
	placed := make(chan sema.Place, 10)
	got := make(chan error, 1)
	go func() {
		_, err := f.Lock(t.Context(), "a", client.LockOptions{Notify: func(p sema.Place) { placed <- p }})
		got <- err
	}()
	<-placed
	f.Advance(31 * time.Second)
	if err := <-got; err != nil {
		t.Error(err)
	}
}

func TestAdvanceAfterWaiterTimedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := sematest.New(t)
		holders["acquire"](t, f.NewClient())
		if _, err := f.Lock(t.Context(), "a", client.LockOptions{Wait: time.Second}); !errors.Is(err, sema.ErrHeld) {
			t.Fatal(err)
		}
		f.Advance(time.Minute)
		if info, err := f.Acquire(t.Context(), "a", "next", time.Minute); err != nil || info.Status != sema.ForcedReleased {
			t.Errorf("Acquire = %+v, %v; want ForcedReleased", info, err)
		}
	})
}

func TestLose(t *testing.T) {
	for what, hold := range holders {
		t.Run(what, func(t *testing.T) {
			f := sematest.New(t)
			work := hold(t, f.NewClient())
			f.Lose("a")
			if work != nil && !errors.Is(context.Cause(work), sema.ErrLost) {
				t.Errorf("the work's context ended with %v, want ErrLost", context.Cause(work))
			}
			if _, err := f.TryLock(t.Context(), "a", client.LockOptions{}); err != nil {
				t.Errorf("TryLock after Lose: %v", err)
			}
		})
	}
}

// In a synctest bubble, sleeping expires locks unless they are renewed.
func TestVirtualTime(t *testing.T) {
	for what, hold := range holders {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := sematest.New(t)
				work := hold(t, f.NewClient())
				time.Sleep(time.Hour)
				_, err := f.TryLock(t.Context(), "a", client.LockOptions{})
				want := work != nil
				workCanceled := want && work.Err() != nil
				if errors.Is(err, sema.ErrHeld) != want || workCanceled {
					t.Errorf("after an hour: %v, want it held: %v", err, want)
				}
			})
		})
	}
}

// errorCounter counts the errors that a Fake reports to its test.
type errorCounter struct {
	testing.TB
	n int
}

func (c *errorCounter) Errorf(string, ...any) { c.n++ }

func TestMisuseFailsTheTest(t *testing.T) {
	c := &errorCounter{TB: t}
	f := sematest.New(c)
	f.Lose("free")
	f.RevokeHolder("free", 0)
	f.Advance(-time.Second)
	if c.n != 3 {
		t.Errorf("got %d errors, want 3", c.n)
	}
}

func TestEnableClockTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := sematest.New(t)
		locks.EnableClockTokens()
		want := uint64(time.Now().UnixMicro())
		for _, name := range []string{"a", "b"} {
			want++
			if got, err := locks.Acquire(t.Context(), name, "alice", time.Minute); err != nil || got.Token != want {
				t.Errorf("%s: got token %d and %v, want %d", name, got.Token, err, want)
			}
			locks.Advance(time.Second)
		}
	})
}
