package leader

import (
	"sync"
	"time"

	"github.com/semanode/sema/fsm"
)

// sharedQueues is the set of lock names that have waiters and are reserved or held with lock options, such as
// permits. One expiry may not free enough permits for the next waiter, so the leader scans these names
// once per tick instead of waiting for a single deadline.
type sharedQueues struct {
	nextScan time.Duration // on the host's monotonic clock; large sets are scanned less often

	mu    sync.Mutex
	names map[string]struct{}
}

func (s *sharedQueues) add(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names == nil {
		s.names = map[string]struct{}{}
	}
	s.names[name] = struct{}{}
}

// take empties the set and returns its contents. The caller adds back the names that still have
// waiters, so a name that gains a waiter during the scan is not lost.
func (s *sharedQueues) take() map[string]struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := s.names
	s.names = nil
	return names
}

// sharedScanPauseFactor bounds the cost of scanning: the pause after a scan is this multiple of its
// duration.
const sharedScanPauseFactor = 10

// maxEvictionBacklog is the length of the proposal queue at which a scan proposes only one eviction for each name. While
// nothing commits, every scan finds the same expired holds, and would otherwise fill the queue with duplicates.
const maxEvictionBacklog = maxEntryCommands

// evictBlockers proposes to reclaim the expired holds that block a waiter. If reclaiming them would
// admit no waiter, it leaves them, because their holders may still renew.
func (l *Leader) evictBlockers() {
	clock := l.env.Clock
	began := clock.Monotonic()
	if began < l.sharedQueues.nextScan {
		return
	}
	now := l.clock.now()
	proposed := 0
	further := 0
	for name := range l.sharedQueues.take() {
		first, waits := l.env.Machine.InTheWay(name, now)
		if !waits {
			continue
		}
		l.sharedQueues.add(name)
		if first.Token != 0 && proposed < maxExpiries {
			proposed++
			l.proposeEviction(first)
			further += l.evictForLaterWaiters(name, now, maxExpiries-further)
		}
	}
	l.sharedQueues.nextScan = began + sharedScanPauseFactor*(clock.Monotonic()-began)
}

// evictForLaterWaiters proposes up to limit evictions for the waiters behind the first, and returns their number. An
// eviction serves only the waiter that is first when it is applied, so each waiter would otherwise take a commit of its
// own. An eviction that turns out to be unnecessary has no effect.
func (l *Leader) evictForLaterWaiters(name string, now fsm.Time, limit int) int {
	if l.queue.longestLane() >= maxEvictionBacklog {
		return 0
	}
	n := l.env.Machine.MaxEvictions(name, now, limit+1) - 1 // the first waiter already has one
	if n <= 0 {
		return 0
	}
	last, ok := l.lastExpired(name, now)
	if !ok {
		return 0
	}
	for range n {
		l.proposeEviction(last)
	}
	return n
}

// proposeEviction proposes to reclaim the expired holds that block the first waiter, provided that the given hold has not
// been renewed or removed by then.
func (l *Leader) proposeEviction(expired fsm.Deadline) {
	c := fsm.Command{Kind: fsm.Expire, Name: expired.Name, Token: expired.Token, Deadline: expired.At, Wait: true}
	_ = l.enqueue(newProposal(c)) // if the queue is full, the next tick retries
}

// allowEviction makes a try for permits name the hold that expired last. blocked reports whether the try could not be
// granted when it was admitted.
//
// Concurrent tries are admitted against the same state. By the time that one is applied, the others may have taken the
// free permits and reclaimed the earliest expired hold. It would then be refused although expired holds remain. The hold
// that expired last is reclaimed last, so naming it lets the try reclaim any of them. The state machine still decides
// which holds the try needs, if any.
func (l *Leader) allowEviction(c *fsm.Command, blocked bool) {
	hopeless := blocked && c.Token == 0
	if c.Wait || c.Terms == nil || hopeless {
		return
	}
	// A multi-lock reclaims holds only if it names the first that blocks it. If it names another, the client is instructed
	// to try again, which is still better than a refusal.
	if blocked && c.Terms.Also.Len() > 0 {
		return
	}
	blockedReader := blocked && c.Terms.Shared // as under a limit
	if c.Terms.Permits > 1 || blockedReader {
		l.nameLastExpired(c, c.Name)
	}
	for part := range c.Terms.Also.All() {
		if part.Permits > 1 {
			l.nameLastExpired(c, part.Name)
		}
	}
}

// nameLastExpired sets the expired hold of an acquire to the semaphore's last, if there is one.
func (l *Leader) nameLastExpired(c *fsm.Command, name string) {
	if last, ok := l.lastExpired(name, l.clock.now()); ok {
		c.Token = last.Token
		c.Deadline = last.At
	}
}

// lastExpired returns the hold of a semaphore that expired last, and whether there is one that may be reclaimed. It checks
// for a pause after the caller has read the clock, so the result is never a hold that expired during a recent pause.
func (l *Leader) lastExpired(name string, now fsm.Time) (last fsm.Deadline, ok bool) {
	last = l.env.Machine.LastExpired(name, now)
	return last, last.Token != 0 && l.clock.mayExpire()
}

// rescanAfterEviction triggers an immediate scan if a lock still has waiters after an eviction, because
// one entry reclaims only a limited number of holds.
func (l *Leader) rescanAfterEviction(c *fsm.Command, r *fsm.Result) {
	if c.Kind == fsm.Expire && c.Wait && r.Ended != 0 && r.Info.Waiting > 0 {
		l.contendedDeadlines.wake()
	}
}

// continueGrants proposes an entry if the last one reached its grant limit while a waiter could still
// be served; see [fsm.Machine.Unserved]. Any entry continues the work, but an idle cluster may have
// none.
func (l *Leader) continueGrants() {
	if l.env.Machine.Unserved() {
		_ = l.enqueue(newProposal(fsm.Command{Kind: fsm.Query})) // a full queue means that other entries follow
	}
}
