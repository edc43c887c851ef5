package testcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testutil"
)

const (
	cloudCommit  = 6  // the milliseconds that a commit takes with cloudDisks
	maxJoinDelay = 40 // in milliseconds
)

func (l latencyTest) lastIndex() uint64 {
	st, err := l.caller.Status(l.t.Context())
	testutil.Must(l.t, err)
	last := uint64(0)
	for _, n := range st.Nodes {
		last = max(last, n.CommitIndex)
	}
	return last
}

func TestHandoffTakesOneCommit(t *testing.T) {
	const contenders, turns = 8, 20
	for _, c := range []struct{ hold, maxEntries float64 }{{0, 1.1}, {2, 1.1}, {5, 1.1}, {12, 1.1}, {30, 2.1}} {
		t.Run(fmt.Sprint(c.hold, "ms"), func(t *testing.T) {
			runLatencyTest(t, cloudDisks, func(l latencyTest) {
				before := l.lastIndex()
				began := time.Now()
				var workers sync.WaitGroup
				for range contenders {
					workers.Go(func() {
						for range turns {
							l.cycle("hot", millis(c.hold))
						}
					})
				}
				workers.Wait()
				const handoffs = contenders * turns
				l.atMost("handoff", time.Since(began)/handoffs-millis(c.hold), 1.05*cloudCommit)
				if entries := float64(l.lastIndex()-before) / handoffs; entries > c.maxEntries {
					l.t.Errorf("a handoff takes %.2f entries, want at most %v", entries, c.maxEntries)
				}
			})
		})
	}
}

// A delayTest runs just after a brief holder has handed the lock "hot" over to one that keeps it for a second. The leader
// expects a release in vain, so a join is delayed for as long as possible.
type delayTest struct {
	latencyTest
	waiters *sync.WaitGroup
}

// runDelayTest runs test with the given number of waiters behind the slow holder.
func runDelayTest(t *testing.T, queued int, hold float64, test func(delayTest)) {
	runLatencyTest(t, cloudDisks, func(l latencyTest) {
		d := delayTest{l, new(sync.WaitGroup)}
		defer d.waiters.Wait()
		for range 1 + queued {
			d.waiters.Go(func() {
				time.Sleep(millis(1))
				l.cycle("hot", time.Second)
			})
		}
		l.cycle("hot", millis(hold))
		test(d)
	})
}

// briefHold is the work, in milliseconds, of the holder that hands the lock over. With the commit of its grant, it may take 20.
const briefHold = 10

// join starts a waiter that releases the lock at once, and returns the time until the cluster has confirmed its position.
func (d delayTest) join(name string, opts client.LockOptions) time.Duration {
	queued := make(chan struct{}, 1)
	opts.Notify = func(sema.Place) { wakeup.Signal(queued) }
	began := time.Now()
	d.waiters.Go(func() {
		lock, err := d.caller.Lock(d.t.Context(), name, opts)
		wakeup.Signal(queued)
		if err == nil {
			err = lock.Unlock(d.t.Context())
		}
		if err != nil {
			d.t.Error(err)
		}
	})
	<-queued
	return time.Since(began)
}

func (d delayTest) wantWaiting(want int) {
	d.t.Helper()
	if info, err := d.caller.Get(d.t.Context(), "hot"); err != nil || info.Waiting != want {
		d.t.Errorf("got %d waiters and %v, want %d", info.Waiting, err, want)
	}
}

func TestOnlyJoinsBehindWaitersAreDelayed(t *testing.T) {
	for name, c := range map[string]struct {
		queued  int
		hold    float64
		name    string
		opts    client.LockOptions
		delayed bool
	}{
		"behind two waiters": {queued: 2, hold: briefHold, name: "hot", delayed: true},
		"longest delay":      {queued: 2, hold: 13, name: "hot", delayed: true},
		"reader":             {queued: 2, hold: briefHold, name: "hot", opts: client.LockOptions{Shared: true}, delayed: true},
		"behind one waiter":  {queued: 1, hold: briefHold, name: "hot"},
		"without a queue":    {queued: 0, hold: briefHold, name: "hot"},
		"free lock":          {queued: 2, hold: briefHold, name: "free"},
		"after a long hold":  {queued: 2, hold: 15, name: "hot"},
		"multi-lock":         {queued: 2, hold: briefHold, name: "hot", opts: client.LockOptions{Also: []sema.Part{{Name: "other"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			runDelayTest(t, c.queued, c.hold, func(d delayTest) {
				took := d.join(c.name, c.opts)
				d.atMost("join", took, maxJoinDelay+cloudCommit)
				if delayed := took > millis(1.1*cloudCommit); delayed != c.delayed {
					d.t.Errorf("the join took %v, want a delay: %t", took, c.delayed)
				}
			})
		})
	}
}

func TestDelayedJoinsKeepTheirOrder(t *testing.T) {
	runDelayTest(t, 2, briefHold, func(d delayTest) {
		tokens := make([]uint64, 20)
		for i := range tokens {
			d.waiters.Go(func() {
				lock, err := d.caller.Lock(d.t.Context(), "hot", client.LockOptions{})
				if err != nil {
					d.t.Error(err)
					return
				}
				tokens[i] = lock.Token()
				_ = lock.Unlock(d.t.Context()) // a failure would keep the next waiter from its token
			})
			time.Sleep(millis(3))
		}
		d.waiters.Wait()
		if !slices.IsSorted(tokens) {
			d.t.Errorf("in the order of arrival, the waiters got the tokens %v", tokens)
		}
	})
}

func TestOtherCommandEndsJoinDelay(t *testing.T) {
	runDelayTest(t, 2, briefHold, func(d delayTest) {
		d.waiters.Go(func() {
			time.Sleep(millis(3))
			d.atMost("acquire of a free lock", d.cycle("free", 0), 1.1*cloudCommit)
		})
		d.atMost("join", d.join("hot", client.LockOptions{}), 3+1.1*cloudCommit)
	})
}

func TestWaiterLeavesDuringJoinDelay(t *testing.T) {
	t.Run("canceled", func(t *testing.T) {
		runDelayTest(t, 2, briefHold, func(d delayTest) {
			ctx, cancel := context.WithCancel(d.t.Context())
			time.AfterFunc(millis(3), cancel)
			if _, err := d.caller.Lock(ctx, "hot", client.LockOptions{}); !errors.Is(err, context.Canceled) {
				d.t.Errorf("got %v, want a cancellation", err)
			}
			time.Sleep(millis(2 * maxJoinDelay))
			d.wantWaiting(2)
		})
	})
	for _, wait := range []float64{2, 10, 30} {
		t.Run(fmt.Sprint("wait of ", wait, "ms"), func(t *testing.T) {
			runDelayTest(t, 2, briefHold, func(d delayTest) {
				began := time.Now()
				if _, err := d.caller.Lock(d.t.Context(), "hot", client.LockOptions{Wait: millis(wait)}); !errors.Is(err, sema.ErrHeld) {
					d.t.Errorf("got %v, want ErrHeld", err)
				}
				d.atMost("rejection", time.Since(began), wait+3*cloudCommit)
				time.Sleep(millis(2 * maxJoinDelay))
				d.wantWaiting(2)
			})
		})
	}
}

func TestShortIsolateOnNodeDuringJoinDelay(t *testing.T) {
	for _, deadline := range []float64{10, 20, 30} {
		t.Run(fmt.Sprint(deadline, "ms"), func(t *testing.T) {
			runDelayTest(t, 2, briefHold, func(d delayTest) {
				ctx, cancel := context.WithTimeout(d.t.Context(), millis(deadline))
				defer cancel()
				work := func(context.Context, sema.Info) (int, error) { return 0, nil }
				_, err := sema.Isolate(ctx, d.Leader(), "hot", "me", work, sema.IsolateOptions{})
				if !errors.Is(err, sema.ErrHeld) {
					d.t.Errorf("got %v, want ErrHeld", err)
				}
			})
		})
	}
}

func TestShortHTTPWaitDuringJoinDelay(t *testing.T) {
	const wait = 8
	for name, c := range map[string]struct {
		fields  string
		waiting int
	}{
		"no attempt":       {"", 2},
		"text attempt":     {`, "attempt": "0123456789abcdef"`, 2},
		"numbered attempt": {`, "client": "0123456789abcdef0123456789abcdef", "attempt": "1", "lowestOpen": 1`, 3}, // stays queued
	} {
		t.Run(name, func(t *testing.T) {
			runDelayTest(t, 2, briefHold, func(d delayTest) {
				dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return d.caller.net.Dial(ctx, addr) }
				web := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
				body := fmt.Sprintf(`{"name": "hot", "wait": "%dms"%s}`, wait, c.fields)
				began := time.Now()
				response, err := web.Post("http://"+d.Leader().GRPCAddr()+"/v1/acquire", "application/json", strings.NewReader(body))
				testutil.Must(d.t, err)
				defer response.Body.Close()
				if response.StatusCode != http.StatusConflict {
					d.t.Errorf("got %s, want 409", response.Status)
				}
				d.atMost("response", time.Since(began), maxJoinDelay+2*cloudCommit)
				d.wantWaiting(c.waiting)
			})
		})
	}
}

func TestLeaderChangesDuringJoinDelay(t *testing.T) {
	for name, change := range map[string]func(d delayTest){
		"crash": func(d delayTest) {
			leader := d.Leader().ID()
			d.Kill(leader)
			d.Start(leader) // the client has no other endpoint
		},
		"transfer": func(d delayTest) {
			_, err := d.caller.TransferLeadership(d.t.Context(), "")
			testutil.Must(d.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runDelayTest(t, 2, briefHold, func(d delayTest) {
				d.waiters.Go(func() {
					time.Sleep(millis(10))
					change(d)
				})
				if took := d.join("hot", client.LockOptions{}); took < millis(10) {
					d.t.Errorf("the join was confirmed after %v, before the change", took)
				}
			})
		})
	}
}
