package client

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/host/boottime"
	"github.com/semanode/sema/internal/lease"
	"github.com/semanode/sema/internal/session"
	"github.com/semanode/sema/internal/wakeup"
)

// maxSleep limits how long keepAlive sleeps, so that it resumes soon after the machine was suspended.
const maxSleep = time.Second

// keepAlive schedules the renewals of a client's locks. A heartbeat starts every third of the shortest
// TTL, less some jitter, and renews the locks that cannot wait for the next one.
//
// While there are locks, one goroutine renews them and another watches for suspensions of the machine.
type keepAlive struct {
	session *session.Session
	caller  *caller

	// Only the goroutine that renews uses these.
	batch   int           // limit on the locks in one request, see resize
	tooLate time.Duration // a lease with less time left cannot be saved; 0 unless responses arrive too late

	mu            sync.Mutex
	locks         map[*Lock]struct{}
	shortest      time.Duration // at most a third of the shortest TTL; 0 without locks
	slack         time.Duration // the least time that a lease has left when it becomes due, as of the current heartbeat
	nextHeartbeat time.Time
	abort         func()        // cancels the request in flight; nil if there is none
	running       chan struct{} // closed when both goroutines have exited; nil if they are not running
	stop          context.CancelFunc
	changed       chan struct{} // capacity 1; signals that nextHeartbeat moved earlier or the last lock was removed
	closed        bool
}

func newKeepAlive(s *session.Session, c *caller) *keepAlive {
	return &keepAlive{session: s, caller: c, batch: minBatch, locks: map[*Lock]struct{}{}, changed: make(chan struct{}, 1)}
}

// add starts renewing l. It returns false if the client is closed.
func (k *keepAlive) add(l *Lock) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return false
	}
	k.locks[l] = struct{}{}
	third := l.info.Timeout / 3
	if k.shortest == 0 || third < k.shortest {
		if k.shortest = third; k.abort != nil {
			time.AfterFunc(max(third, minHeartbeat), k.abort) // the request in flight may take longer than this lock can wait
		}
	}
	first := time.Now().Add(max(0, jitter(third-l.renewedAt.Elapsed())))
	if k.running == nil {
		k.nextHeartbeat = first
		ctx, stop := context.WithCancel(context.Background())
		k.stop, k.running = stop, make(chan struct{})
		go k.run(ctx, k.running)
	} else if first.Before(k.nextHeartbeat) {
		k.nextHeartbeat = first
		k.wake()
	}
	return true
}

func (k *keepAlive) remove(l *Lock) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.locks, l)
	l.marked.Stop()
	if len(k.locks) == 0 {
		k.wake()
	}
}

// wake makes run check its schedule again. k.mu must be held.
func (k *keepAlive) wake() {
	wakeup.Signal(k.changed)
}

// close stops the goroutines and waits for them to exit. The leases of the remaining locks then detect
// suspensions themselves. It is idempotent.
func (k *keepAlive) close() {
	k.mu.Lock()
	k.closed = true
	running := k.running
	if running != nil {
		k.stop()
	}
	k.mu.Unlock()
	if running != nil {
		<-running
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for l := range k.locks {
		l.marked.Stop()
		l.lease.Unwatch()
	}
}

// run sends heartbeats until no locks remain or ctx is done.
func (k *keepAlive) run(ctx context.Context, done chan struct{}) {
	defer close(done)
	var watching sync.WaitGroup
	defer watching.Wait() // exits when ctx is canceled
	watching.Go(func() { k.watchSuspensions(ctx) })
	woke := boottime.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(min(k.untilHeartbeat(), maxSleep)):
		case <-k.changed:
		}
		now := boottime.Now()
		slept := now.SuspendedSince(woke) > 0 // if so, the surviving locks have little time left
		woke = now
		if k.stopIfIdle() {
			return
		}
		if slept || k.untilHeartbeat() <= 0 {
			began := time.Now()
			k.schedule(began, k.heartbeat(ctx))
		}
	}
}

// watchSuspensions checks all leases after each suspension of the machine, because timers do not
// advance during one. It needs its own goroutine, since a heartbeat can block for longer than a lease
// remains valid.
func (k *keepAlive) watchSuspensions(ctx context.Context) {
	tick := time.NewTicker(lease.MaxSleep)
	defer tick.Stop()
	for woke := boottime.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := boottime.Now()
		if now.SuspendedSince(woke) > 0 {
			k.checkLeases()
		}
		woke = now
	}
}

// checkLeases ends the leases that have expired.
func (k *keepAlive) checkLeases() {
	k.mu.Lock()
	locks := slices.Collect(maps.Keys(k.locks))
	k.mu.Unlock()
	for _, l := range locks {
		l.lease.Check()
	}
}

func (k *keepAlive) untilHeartbeat() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return time.Until(k.nextHeartbeat)
}

// schedule sets the time of the next heartbeat. Like a TTL, the interval counts from the start of the
// previous heartbeat. A failed heartbeat is retried sooner.
func (k *keepAlive) schedule(began time.Time, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	at := began.Add(jitter(k.shortest))
	if !ok {
		at = time.Now().Add(jitter(k.shortest) / 6)
	}
	if at.Before(k.nextHeartbeat) { // a lock that was added meanwhile may need it sooner
		k.nextHeartbeat = at
	}
}

// jitter shortens d by a random amount of up to 10%.
func jitter(d time.Duration) time.Duration {
	if d <= 0 {
		return d
	}
	return d - rand.N(d/10+1)
}

// stopIfIdle stops both goroutines if there are no locks, and reports whether it did.
func (k *keepAlive) stopIfIdle() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.locks) > 0 {
		return false
	}
	k.stop()
	k.running, k.shortest = nil, 0
	return true
}

// due returns the locks that cannot wait for the next heartbeat. It also removes lost locks.
func (k *keepAlive) due() []*Lock {
	k.mu.Lock()
	defer k.mu.Unlock()
	shortest, slack := time.Duration(0), sema.MaxTimeout
	for l := range k.locks {
		if l.lease.Ended() {
			delete(k.locks, l)
			continue
		}
		third := l.info.Timeout / 3
		if shortest == 0 || third < shortest {
			shortest = third
		}
		slack = min(slack, l.lease.ValidFor()-third)
	}
	k.shortest, k.slack = shortest, slack
	k.nextHeartbeat = time.Now().Add(sema.MaxTimeout) // until schedule sets it
	var due []*Lock
	now := boottime.Now()
	for l := range k.locks {
		if now.Sub(l.renewedAt) > l.info.Timeout/3-shortest {
			due = append(due, l)
		}
	}
	return due
}

// isNextDue reports whether the next heartbeat is due, given when the current one began.
func (k *keepAlive) isNextDue(began time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return time.Since(began) >= k.shortest || time.Until(k.nextHeartbeat) <= 0
}
