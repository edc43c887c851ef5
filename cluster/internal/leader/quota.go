package leader

import (
	"context"
	"time"

	"github.com/semanode/sema/cluster/internal/capacity"
	"github.com/semanode/sema/fsm"
)

// An expired lock counts against quotas until it is reclaimed, which normally happens only when a
// client tries to acquire the same name. Crashed jobs could therefore block later jobs that use other
// names. To prevent that, an acquire that has reached a quota first reclaims the expired locks that
// count against it.

// expiredScanPauseFactor bounds the cost of scanning for expired locks: the pause after a scan is this
// multiple of its duration.
const expiredScanPauseFactor = 10

// expiredScan serializes and rate-limits the scans of reclaimForQuota.
type expiredScan struct {
	running chan struct{} // a semaphore: one call scans at a time
	nextAt  time.Time     // the earliest start of the next scan
}

// reachedQuotas lists the quotas that a command may exceed.
type reachedQuotas struct {
	holds   bool // the identity's locks and waiters
	tickets bool // the identity's waiters
	cluster bool // the cluster's locks or names
}

func (q reachedQuotas) any() bool { return q != reachedQuotas{} }

// quotasReached returns the quotas that an acquire or swap may exceed. It assumes that the command and all pending
// ones lock every name that they request.
func (l *Leader) quotasReached(c *fsm.Command) (q reachedQuotas) {
	a := c.Account
	machine := l.env.Machine
	if a == nil {
		return q
	}
	added := c.MaxNewLocks() + int(max(0, l.pendingBytes.Load())/capacity.MinAcquireBytes)
	limitsWait := a.Tickets != 0 && c.Wait
	if a.Holds != 0 || limitsWait {
		usage := machine.Usage(a.Identity)
		q.holds = a.Holds != 0 && usage.Holds+usage.Tickets+added > int(a.Holds)
		q.tickets = a.Tickets != 0 && c.Wait && usage.Tickets+added > int(a.Tickets)
	}
	q.cluster = a.AllHolds != 0 && machine.AllHolds()+added > int(a.AllHolds)
	if a.AllNames != 0 && !q.cluster {
		names, _ := machine.AllNames(nil)
		q.cluster = names+added > int(a.AllNames)
	}
	return q
}

// reclaimForQuota reclaims the expired locks because of which an acquire or swap may be rejected.
//
// It begins with those that block a wait, which then needs no place in a queue. If that is not enough, it scans for
// up to [maxExpiries] locks of the caller's identity, or of any identity if the cluster's quota is reached. A scan
// reads all names, which takes a second per million, so scans may use at most a tenth of the time. Between scans,
// expired locks count against the quotas.
func (l *Leader) reclaimForQuota(ctx context.Context, c *fsm.Command) {
	if !l.clock.mayExpire() {
		return
	}
	if c.Wait {
		l.reclaim(ctx, l.env.Machine.ExpiredBlockers(c.Name, c.Terms, l.clock.now(), maxExpiries))
	}
	q := l.quotasReached(c)
	if !q.holds && !q.cluster {
		return
	}
	select {
	case l.expiredScan.running <- struct{}{}:
		defer func() { <-l.expiredScan.running }()
	case <-ctx.Done():
		return
	}
	began := time.Now()
	if began.Before(l.expiredScan.nextAt) {
		return
	}
	if q.holds {
		l.reclaimExpiredOf(ctx, func(identity string) bool { return identity == c.Account.Identity })
	}
	if q.cluster {
		l.reclaimExpiredOf(ctx, func(string) bool { return true })
	}
	l.expiredScan.nextAt = time.Now().Add(expiredScanPauseFactor * time.Since(began))
}

func (l *Leader) reclaimExpiredOf(ctx context.Context, match func(identity string) bool) {
	if expired, err := l.env.Machine.Overdue(ctx, l.clock.now(), maxExpiries, match); err == nil {
		l.reclaim(ctx, expired)
	}
}

func (l *Leader) reclaim(ctx context.Context, expired []fsm.Deadline) {
	if len(expired) == 0 {
		return
	}
	commands := make([]fsm.Command, len(expired))
	for i, d := range expired {
		commands[i] = fsm.Command{Kind: fsm.Expire, Name: d.Name, Token: d.Token, Deadline: d.At}
	}
	_, _ = l.SubmitAll(ctx, commands) // if this fails, so does the acquire that follows
}
