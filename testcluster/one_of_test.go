package testcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster/internal/callfault"
)

const rigQueue = "rigs"

// rigPool is a pool on a test cluster, with a client that observes it and holds members by name.
type rigPool struct {
	t        *testing.T
	c        *Cluster
	names    []string
	operator *Client
}

func withPool(t *testing.T, size int, test func(t *testing.T, p *rigPool)) {
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		p := &rigPool{t: t, c: c, operator: c.Client()}
		for i := range size {
			p.names = append(p.names, fmt.Sprint("rig/", i))
		}
		c.Leader()
		test(t, p)
	})
}

func (p *rigPool) hold(name string) (release func()) {
	p.t.Helper()
	lock, err := p.operator.TryLock(p.t.Context(), name, client.LockOptions{Owner: "operator", Timeout: time.Hour})
	if err != nil {
		p.t.Fatal(err)
	}
	return func() {
		if err := lock.Unlock(p.t.Context()); err != nil {
			p.t.Error(err)
		}
	}
}

func (p *rigPool) wantFree(names ...string) {
	p.t.Helper()
	for _, name := range names {
		if info, err := p.operator.Get(p.t.Context(), name); !errors.Is(err, sema.ErrNotFound) {
			p.t.Errorf("%q is not free: %+v, %v", name, info, err)
		}
	}
}

type poolResult struct {
	lock *client.Lock
	err  error
}

// enqueue starts LockOneOf and waits until it reports the given position.
func (p *rigPool) enqueue(ctx context.Context, cl *Client, opts client.LockOptions, position int) <-chan poolResult {
	p.t.Helper()
	done := make(chan poolResult, 1)
	first := make(chan int, 1)
	var once sync.Once
	opts.Notify = func(place sema.Place) { once.Do(func() { first <- place.Position }) }
	go func() {
		lock, err := cl.LockOneOf(ctx, rigQueue, p.names, opts)
		done <- poolResult{lock, err}
	}()
	select {
	case got := <-first:
		if got != position {
			p.t.Errorf("queued at position %d, want %d", got, position)
		}
	case got := <-done:
		p.t.Fatalf("LockOneOf did not wait: %+v", got)
	}
	return done
}

// wantOrder checks that the callers get the pool's only member in the given order.
func (p *rigPool) wantOrder(callers ...<-chan poolResult) {
	p.t.Helper()
	for i, done := range callers {
		select {
		case got := <-done:
			if got.err != nil {
				p.t.Fatalf("caller %d: %v", i, got.err)
			}
			if err := got.lock.Unlock(p.t.Context()); err != nil {
				p.t.Error(err)
			}
		case <-time.After(time.Minute):
			p.t.Fatalf("caller %d did not get the member", i)
		}
	}
}

func TestPoolServesJobsInOrderAcrossFailover(t *testing.T) {
	testutil.Slow(t)
	withPool(t, 16, func(t *testing.T, p *rigPool) {
		const jobs = 96
		broken := p.names[5]
		var releases []func()
		for _, name := range p.names {
			if release := p.hold(name); name != broken {
				releases = append(releases, release)
			}
		}
		clients := []*Client{p.c.Client(), p.c.Client(), p.c.Client(), p.c.Client()}
		var running sync.Map // the job on each member
		var wg sync.WaitGroup
		tokens := make([]uint64, jobs)
		third := make(chan struct{})
		for i := range jobs {
			done := p.enqueue(t.Context(), clients[i%len(clients)], client.LockOptions{}, i+1)
			wg.Go(func() {
				got := <-done
				if i == jobs/3 {
					close(third)
				}
				if got.err != nil {
					t.Errorf("job %d: %v", i, got.err)
					return
				}
				name := got.lock.Name()
				tokens[i] = got.lock.Token()
				if other, overlap := running.LoadOrStore(name, i); overlap || name == broken {
					t.Errorf("job %d got %q, which is out of service or used by job %v", i, name, other)
				}
				<-time.After(time.Second + time.Duration(i%7)*100*time.Millisecond)
				running.Delete(name)
				if err := errors.Join(got.lock.Context().Err(), got.lock.Unlock(t.Context())); err != nil {
					t.Errorf("job %d: %v", i, err)
				}
			})
		}
		for _, release := range releases {
			release()
		}
		<-third
		p.c.Kill(p.c.Leader().ID())
		wg.Wait()
		if !slices.IsSorted(tokens) {
			t.Errorf("the tokens are not in arrival order: %v", tokens)
		}
		p.wantFree(rigQueue)
	})
}

func TestPoolKeepsOrderThroughOutageLongerThanQueueTTL(t *testing.T) {
	withPool(t, 1, func(t *testing.T, p *rigPool) {
		release := p.hold(p.names[0])
		first := p.enqueue(t.Context(), p.c.Client(), client.LockOptions{}, 1)
		second := p.enqueue(t.Context(), p.c.Client(), client.LockOptions{}, 2)
		for _, id := range p.c.IDs() {
			p.c.Kill(id)
		}
		<-time.After(20 * time.Second)
		for _, id := range p.c.IDs() {
			p.c.Start(id)
		}
		p.c.Leader()
		<-time.After(12 * time.Second) // the head must also renew the queue lock again
		release()
		p.wantOrder(first, second)
	})
}

func TestPoolHeadQueuesAgainAfterLosingQueueLock(t *testing.T) {
	for name, lose := range map[string]func(p *rigPool, head *Client){
		"revoked": func(p *rigPool, _ *Client) { p.c.Revoke(rigQueue, 0) },
		"expired": func(p *rigPool, head *Client) {
			p.c.Pause(head.Name)
			<-time.After(12 * time.Second)
			p.c.Resume(head.Name)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withPool(t, 1, func(t *testing.T, p *rigPool) {
				release := p.hold(p.names[0])
				head := p.c.Client()
				first := p.enqueue(t.Context(), head, client.LockOptions{Owner: "first"}, 1)
				second := p.enqueue(t.Context(), p.c.Client(), client.LockOptions{Owner: "second"}, 2)
				lose(p, head)
				p.c.Eventually("the first caller waits behind the second", func() error {
					if info, err := p.operator.Get(t.Context(), rigQueue); info.Owner != "second (pool queue)" || info.Waiting != 1 {
						return fmt.Errorf("the queue lock is %+v, %v", info, err)
					}
					return nil
				})
				release()
				p.wantOrder(second, first)
			})
		})
	}
}

func TestPoolOptionsApplyOnlyToMember(t *testing.T) {
	withPool(t, 1, func(t *testing.T, p *rigPool) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		opts := client.LockOptions{Permits: 2, AtLeast: time.Hour, AtMost: 2 * time.Hour, Wait: time.Second}
		for slot := range 2 {
			lock, err := p.operator.LockOneOf(ctx, rigQueue, p.names, opts)
			if err != nil {
				t.Fatal(err)
			}
			p.wantFree(rigQueue)
			<-time.After(2 * opts.Wait)
			if !slices.Equal(lock.Slots(), []int{slot}) || lock.Info().Sharing().AtLeast != time.Hour || lock.Context().Err() != nil {
				t.Errorf("got %+v with context error %v", lock.Info(), lock.Context().Err())
			}
			if slot == 1 {
				if cancel(); lock.Context().Err() == nil {
					t.Error("the member's context outlives the caller's")
				}
			}
		}
	})
}

func TestPoolWaitEndsInEitherStageAndLeavesNothing(t *testing.T) {
	withPool(t, 1, func(t *testing.T, p *rigPool) {
		release := p.hold(p.names[0])
		cl := p.c.Client()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		began := time.Now()
		head := p.enqueue(t.Context(), cl, client.LockOptions{Wait: 3 * time.Second}, 1)
		both := p.enqueue(t.Context(), cl, client.LockOptions{Wait: 5 * time.Second}, 2)
		queued := p.enqueue(t.Context(), cl, client.LockOptions{Wait: time.Second}, 3)
		canceled := p.enqueue(ctx, cl, client.LockOptions{}, 4)
		for i, done := range []<-chan poolResult{queued, head, both} {
			if err := (<-done).err; !errors.Is(err, sema.ErrHeld) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("caller %d: %v, want ErrHeld and DeadlineExceeded", i, err)
			}
		}
		if took := time.Since(began); took > 6*time.Second {
			t.Errorf("a wait of 5s took %v of virtual time", took)
		}
		<-time.After(time.Second)
		cancel()
		if err := (<-canceled).err; !errors.Is(err, context.Canceled) || errors.Is(err, sema.ErrHeld) {
			t.Errorf("the canceled caller: %v", err)
		}
		release()
		p.wantFree(rigQueue, p.names[0])
	})
}

func TestTryLockOneOfAdmitsConcurrentCallers(t *testing.T) {
	withPool(t, 16, func(t *testing.T, p *rigPool) {
		var wg sync.WaitGroup
		for range p.names {
			wg.Go(func() {
				if _, err := p.operator.TryLockOneOf(t.Context(), rigQueue, p.names, client.LockOptions{}); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		_, err := p.operator.TryLockOneOf(t.Context(), rigQueue, p.names, client.LockOptions{})
		if held, ok := errors.AsType[*sema.HeldError](err); !ok || held.Cause != nil || !slices.Contains(p.names, held.Info.Name) {
			t.Errorf("a try on a full pool returned %v", err)
		}
		p.wantFree(rigQueue)
	})
}

func TestTryLockOneOfDoesNotOvertakeWaiter(t *testing.T) {
	withPool(t, 1, func(t *testing.T, p *rigPool) {
		release := p.hold(p.names[0])
		waiter := p.enqueue(t.Context(), p.c.Client(), client.LockOptions{}, 1)
		for _, limit := range []time.Duration{3 * time.Second, time.Second} { // the second try sees that the head has renewed
			began := time.Now()
			_, err := p.operator.TryLockOneOf(t.Context(), rigQueue, []string{p.names[0], "free"}, client.LockOptions{})
			if held, ok := errors.AsType[*sema.HeldError](err); !ok || held.Cause != nil || time.Since(began) > limit {
				t.Errorf("got %v after %v of virtual time, want a refusal within %v", err, time.Since(began), limit)
			}
		}
		release()
		p.wantOrder(waiter)
	})
}

func TestPoolOnUnreachableClusterIsNotBusy(t *testing.T) {
	withPool(t, 1, func(t *testing.T, p *rigPool) {
		p.hold(p.names[0])
		cl := p.c.Client()
		opts := client.LockOptions{Wait: 200 * time.Millisecond} // the wait ends between two polls
		head := p.enqueue(t.Context(), cl, opts, 1)
		queued := p.enqueue(t.Context(), cl, opts, 2)
		p.c.Isolate(cl.Name)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		_, try := cl.TryLockOneOf(ctx, rigQueue, p.names, opts)
		for i, err := range []error{(<-head).err, (<-queued).err, try} {
			unavailable := errors.Is(err, sema.ErrNoLeader) || errors.Is(err, sema.ErrOutcomeUnknown)
			if errors.Is(err, sema.ErrHeld) || !unavailable {
				t.Errorf("caller %d: %v", i, err)
			}
		}
	})
}

// The wait ends at each point between the first request and the last response.
func TestPoolLeavesNothingIfWaitEndsDuringAcquire(t *testing.T) {
	withPool(t, 2, func(t *testing.T, p *rigPool) {
		cl := p.c.Client()
		cl.calls.Add(&callfault.Fault{Kind: callfault.Delay, Chance: 1, MaxDelay: 20 * time.Millisecond})
		granted := 0
		for wait := time.Millisecond; wait < 100*time.Millisecond; wait += time.Millisecond {
			lock, err := cl.LockOneOf(t.Context(), rigQueue, p.names, client.LockOptions{Wait: wait, AtLeast: time.Hour})
			if err == nil {
				granted++
				err = errors.Join(lock.Context().Err(), lock.Undo(t.Context()))
			} else if errors.Is(err, sema.ErrNoLeader) && !errors.Is(err, sema.ErrHeld) {
				err = nil
			}
			if err != nil {
				t.Errorf("with a wait of %v: %v", wait, err)
			}
			p.wantFree(rigQueue, p.names[0], p.names[1])
		}
		if granted == 0 || granted == 99 {
			t.Errorf("%d of 99 calls were granted, want some", granted)
		}
	})
}

// Each caller that gives up passes the queue lock to the next, which has only the gap between them left.
func TestPoolIsBusyForCallersWhoseWaitsEndTogether(t *testing.T) {
	testutil.Slow(t)
	withPool(t, 16, func(t *testing.T, p *rigPool) {
		for _, name := range p.names {
			p.hold(name)
		}
		cl := p.c.Client()
		cl.calls.Add(&callfault.Fault{Kind: callfault.Delay, Chance: 1, MaxDelay: 20 * time.Millisecond})
		// The first wait is shorter than a round. After the last, the client has to confirm the grant of the queue lock.
		for _, wait := range []time.Duration{120 * time.Millisecond, time.Second, 4 * time.Second} {
			for gap := 10 * time.Millisecond; gap <= 50*time.Millisecond; gap += 10 * time.Millisecond {
				var wg sync.WaitGroup
				for range 6 {
					wg.Go(func() {
						_, err := cl.LockOneOf(t.Context(), rigQueue, p.names, client.LockOptions{Wait: wait})
						held := (*sema.HeldError)(nil)
						if !errors.As(err, &held) || held.Info.Status != sema.OwnedBySomeoneElse || errors.Is(err, sema.ErrNoLeader) {
							t.Errorf("with a wait of %v and a gap of %v: %v", wait, gap, err)
						}
					})
					<-time.After(gap)
				}
				wg.Wait()
				p.wantFree(rigQueue)
			}
		}
	})
}

// The release falls at each point of the head's rounds and pauses.
func TestPoolHeadTakesReleasedMemberBeforeNextPoll(t *testing.T) {
	withPool(t, 0, func(t *testing.T, p *rigPool) {
		p.names = []string{"rig/ä", "rig/ö", "rig/ü"} // the common bytes end inside a character
		p.hold(p.names[0])
		p.hold(p.names[1])
		cl := p.c.Client()
		for delay := time.Duration(0); delay < 300*time.Millisecond; delay += 23 * time.Millisecond {
			release := p.hold(p.names[2])
			head := p.enqueue(t.Context(), cl, client.LockOptions{}, 1)
			<-time.After(delay)
			release()
			released := time.Now()
			p.wantOrder(head)
			if took := time.Since(released); took > 120*time.Millisecond {
				t.Errorf("a member that was released after %v was idle for %v of virtual time", delay, took)
			}
		}
	})
}
