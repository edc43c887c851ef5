package chaoscmd

import (
	"context"
	"math"
	"time"

	"github.com/semanode/sema"
)

// pause stops a holder until it has lost its lock. A sequential pause ends after the next holder's section, and exposes
// a write that is not fenced. An overlapping one ends inside that section, and exposes a read that is not fenced.
func (r *run) pause(ctx context.Context, t target) outcome {
	t.tree.Pause()
	defer t.tree.Resume(0)
	at := time.Now()
	g := t.group
	lease, held := r.lease(ctx, t)
	// A release may already be on its way. This wait ends in time to intercept the next grant.
	held = held && r.awaitEnd(ctx, t, time.Until(lease.ExpiresAt)-longSection).End != sema.EndReleased
	if !held {
		return missed
	}
	overlap := g.Overlapping < max(minPauses, g.Sequential) // these come first, because one that fails is sequential
	next, found := r.catchSuccessor(ctx, t, lease)
	if found && overlap {
		next.tree.Pause()
		defer next.tree.Resume(0)
	}
	nextAt := time.Now()
	if result := r.noteTakeover(ctx, t, found, at, "is paused"); result != effective {
		if result == noEffect {
			r.resume(t)
		}
		return result
	}
	if overlap {
		r.note(nextAt, "fault", "%v is paused", next)
		r.resume(t)
		// The limits keep the successor's lock alive, and the old holder may be waiting for its database transaction.
		sleep(ctx, min(g.section(), lease.Timeout/4))
		awaitIdle(ctx, lease.Timeout/4, t.tree.Activity())
		overlap = r.awaitEnd(ctx, next, 0).End == sema.StillHeld
		g.aim.correct(overlap)
		r.resume(next)
		r.noteLock(r.awaitEnd(ctx, next, g.section()))
	} else {
		r.awaitSection(ctx, next)
		r.resume(t)
	}
	if ctx.Err() == nil && overlap {
		g.Overlapping++
	} else if ctx.Err() == nil {
		g.Sequential++
	}
	return effective
}

func (r *run) resume(t target) {
	r.note(time.Now(), "fault", "%v is resumed", t)
	t.tree.Resume(300 * time.Millisecond)
}

// catchSuccessor catches the worker that gets the name of a target that cannot renew its lock.
func (r *run) catchSuccessor(ctx context.Context, t target, lease sema.Info) (_ target, found bool) {
	limit := untilExpired(lease) + max(lease.Timeout, t.group.section())
	return r.catch(ctx, t.group, advance(&t.group.aim.second, math.Sqrt2), limit, func(next target) bool {
		if next.name != t.name || next.worker == t.worker || next.lock.Token < t.lock.Token {
			return false
		}
		lost := r.awaitEnd(ctx, t, 0) // the other holders of a semaphore are not successors
		return lost.End != sema.StillHeld && !next.lock.GrantedAt.Before(lost.GrantedAt.Add(lost.Duration))
	})
}

// noteTakeover adds a fault and the end of its target's lock to the timeline, unless the target had released that lock.
func (r *run) noteTakeover(ctx context.Context, t target, hasSuccessor bool, at time.Time, fault string) outcome {
	lock := r.awaitEnd(ctx, t, 0)
	if lock.End == sema.EndReleased {
		return missed
	}
	t.group.Contended = t.group.Contended || hasSuccessor
	r.note(at, "fault", "%v %s", t, fault)
	r.noteLock(lock)
	return effectiveIf(hasSuccessor)
}

// awaitSection gives a holder the time to finish its section. It may be a leader that never does, or wait for a database
// lock of a paused worker.
func (r *run) awaitSection(ctx context.Context, t target) {
	r.noteLock(r.awaitEnd(ctx, t, 2*(longSection+t.group.section())))
}
