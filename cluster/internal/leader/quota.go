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

// atQuota reports whether an acquire may exceed a quota on locks.
func (l *Leader) atQuota(a *fsm.Account) bool {
	own, all := l.quotasReached(a)
	return own || all
}

// quotasReached reports whether an acquire may exceed the quota of its identity (own) or of the cluster
// (all). It assumes that all pending acquires are granted.
func (l *Leader) quotasReached(a *fsm.Account) (own, all bool) {
	if a == nil {
		return false, false
	}
	pending := int(max(0, l.pendingBytes.Load()) / capacity.MinAcquireBytes)
	if a.Holds != 0 {
		usage := l.env.Machine.Usage(a.Identity)
		own = usage.Holds+usage.Tickets+pending >= int(a.Holds)
	}
	if a.AllHolds != 0 || a.AllNames != 0 {
		held := l.env.Machine.AllHolds() + pending // an upper bound for the number of names
		all = a.AllHolds != 0 && held >= int(a.AllHolds) || a.AllNames != 0 && held >= int(a.AllNames)
	}
	return own, all
}

// reclaimForQuota reclaims up to [maxExpiries] expired locks if an acquire may be rejected because of
// them: those of the caller's identity, or of any identity if the cluster's quota is reached. A scan
// reads all names, so scans may use at most a tenth of the time. Between scans, expired locks count
// against the quotas.
func (l *Leader) reclaimForQuota(ctx context.Context, a *fsm.Account) {
	own, all := l.quotasReached(a)
	if !own && !all || !l.clock.mayExpire() {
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
	if own {
		l.reclaimExpiredOf(ctx, func(identity string) bool { return identity == a.Identity })
	}
	if all {
		l.reclaimExpiredOf(ctx, func(string) bool { return true })
	}
	l.expiredScan.nextAt = time.Now().Add(expiredScanPauseFactor * time.Since(began))
}

func (l *Leader) reclaimExpiredOf(ctx context.Context, match func(identity string) bool) {
	expired, err := l.env.Machine.Overdue(ctx, l.clock.now(), maxExpiries, match)
	if err != nil || len(expired) == 0 {
		return
	}
	commands := make([]fsm.Command, len(expired))
	for i, d := range expired {
		commands[i] = fsm.Command{Kind: fsm.Expire, Name: d.Name, Token: d.Token, Deadline: d.At}
	}
	_, _ = l.SubmitAll(ctx, commands) // if this fails, so does the acquire that follows
}
