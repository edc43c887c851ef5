package chaoscmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/semanode/sema"
)

// This file detects a program that has stopped working behind a lock. Its check can still pass, because of earlier work.

// minSections is how many releases show that a group's locks are not meant to be kept, as a leader's is.
const minSections = 10

// findStuckLock waits, without faults, for the end of each held lock that should be released. It records the first one
// that stays held while its group gets no further grants.
func (r *run) findStuckLock() {
	if r.stuck != "" {
		return
	}
	began := time.Now()
	for _, t := range r.dueForRelease(r.life) {
		limit := r.releaseLimit(r.life, t)
		if r.awaitEnd(r.life, t, limit-time.Since(began)).End != sema.StillHeld {
			continue
		}
		r.survey(r.life)
		hasStopped := time.Since(t.group.newest.GrantedAt) > limit/2
		if hasStopped {
			r.stuck = fmt.Sprintf("%v has held %q for %v, and the work has stopped: look for a deadlock or a missing release, "+
				"or exclude it with --ignore %q", t.worker, t.name, time.Since(t.lock.GrantedAt).Round(time.Second), t.group.Name)
			return
		}
	}
}

// dueForRelease returns the held locks whose group is usually released, or that are part of a suspected deadlock.
func (r *run) dueForRelease(ctx context.Context) (due []target) {
	deadlocked := r.deadlockedNames(ctx)
	for _, lock := range r.survey(ctx) {
		for _, part := range lock.Parts {
			g := r.groups.of(part.Name)
			isDue := len(g.sections) >= minSections || slices.Contains(deadlocked, part.Name)
			if isDue && lock.End == sema.StillHeld && !g.Ignored {
				due = append(due, target{worker: r.workerOf(lock), lock: lock, name: part.Name, group: g})
			}
		}
	}
	return due
}

// deadlockedNames returns the names that are held in the deadlocks that the leader suspects.
func (r *run) deadlockedNames(ctx context.Context) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	deadlocks, _ := r.client.Deadlocks(ctx, "") // fails only without a leader
	for _, deadlock := range deadlocks {
		for _, waiter := range deadlock.Waiters {
			names = append(names, waiter.Holds...)
		}
	}
	return names
}

// releaseLimit returns how long to wait for the end of a lock. That suffices for a slow section, and for the expiry of a
// lock whose process has exited.
func (r *run) releaseLimit(ctx context.Context, t target) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	lease, _ := r.client.Line(ctx, sema.GetRequest{Name: t.name, Token: t.lock.Token}) // fails if the lock has ended
	limit := min(untilExpired(lease.Info), maxDuration)
	for _, section := range t.group.sections {
		limit = max(limit, 3*section)
	}
	return limit
}
