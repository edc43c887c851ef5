package chaoscmd

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/child"
	"github.com/semanode/sema/transport"
)

const (
	pollInterval = 20 * time.Millisecond
	// patience is how long a fault waits for the cluster or a worker to react, beyond any TTL.
	patience = 5 * time.Second
)

// A target is a worker and a lock that it held a moment ago.
type target struct {
	*worker
	tree *child.Tree
	lock sema.HistoryRecord
	// overlap makes a fault end early in the next holder's section instead of after it.
	overlap bool
}

func (t target) name() string { return t.lock.Parts[0].Name }

// history queries the lock history, and notes the highest token. A failed query returns nothing: callers poll.
func (r *run) history(ctx context.Context, q sema.HistoryQuery) sema.History {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	page, _ := r.client.History(ctx, q)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, lock := range page.Records {
		r.grants = max(r.grants, lock.Token)
	}
	for _, summary := range page.Summaries {
		r.grants = max(r.grants, summary.LastToken)
	}
	return page
}

// workerOf returns the worker to which a lock was granted, or nil.
func (r *run) workerOf(lock sema.HistoryRecord) *worker {
	if i := slices.IndexFunc(r.workers, func(w *worker) bool { return w.identity() == lock.Identity }); i >= 0 {
		return r.workers[i]
	}
	return nil
}

// findTarget waits until a worker holds a lock. It samples at random intervals of about the length of a section, so that
// a fault is equally likely at any point of the section.
func (r *run) findTarget(ctx context.Context) (_ target, found bool) {
	for interval := pollInterval; ; {
		var targets []target
		for _, lock := range slices.Backward(r.history(ctx, sema.HistoryQuery{Limit: 50}).Records) {
			if w := r.workerOf(lock); lock.End == sema.EndReleased {
				interval = min(max(2*lock.Duration, pollInterval), patience)
				r.section = max(r.section, lock.Duration)
			} else if lock.End == sema.StillHeld && w != nil {
				// An earlier process of the worker may have left a lock or a waiter behind.
				if tree, started, _ := w.state(); tree != nil && lock.GrantedAt.Add(-lock.Waited).After(started) {
					targets = append(targets, target{worker: w, tree: tree, lock: lock})
				}
			}
		}
		if len(targets) > 0 {
			return targets[rand.N(len(targets))], true
		}
		if !sleep(ctx, rand.N(interval)) {
			return target{}, false
		}
	}
}

// lease returns the state of the target's lock, and whether the target still holds it.
func (r *run) lease(ctx context.Context, t target) (_ sema.Info, held bool) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	got, err := r.client.Line(ctx, transport.GetRequest{Name: t.name(), Token: t.lock.Token})
	return got.Info, err == nil && got.Info.Token == t.lock.Token && !got.Info.Expired && !got.Info.Sharing().Finished
}

// poll calls done until it returns true, the limit has passed or ctx is done, and returns its last result.
func poll(ctx context.Context, limit time.Duration, done func() bool) bool {
	for began := time.Now(); !done(); {
		if time.Since(began) > limit || !sleep(ctx, pollInterval) {
			return false
		}
	}
	return true
}

// awaitEnd waits until the target's lock has ended, at most until its lease has run out. It returns the lock's last
// state. A lock of a busy name has no record of its own if it was released normally.
func (r *run) awaitEnd(ctx context.Context, t target, lease sema.Info) sema.HistoryRecord {
	lock := t.lock
	poll(ctx, max(lease.Timeout, time.Until(lease.ExpiresAt))+patience, func() bool {
		if page := r.history(ctx, sema.HistoryQuery{Token: lock.Token}); len(page.Records) > 0 {
			lock = page.Records[0]
		} else if len(page.Summaries) > 0 {
			lock.End = sema.EndReleased
		}
		return lock.End != sema.StillHeld
	})
	return lock
}

// awaitSuccessor waits until another worker has finished a section under any name of a lost lock, or a time limit has
// passed. It reports whether another worker was granted such a name. The limit must not depend on the age of the lost
// lock: if a program never releases its lock, that age includes the previous wait.
func (r *run) awaitSuccessor(ctx context.Context, t target, lost sema.HistoryRecord, ttl time.Duration) (granted bool) {
	since := lost.GrantedAt.Add(lost.Duration)
	var next sema.HistoryRecord
	finishedUnder := func(part sema.Part) (finished bool) {
		page := r.history(ctx, sema.HistoryQuery{Prefix: part.Name, Exact: true, Since: since})
		for _, lock := range page.Records {
			if w := r.workerOf(lock); w != nil && w != t.worker && lock.Token > lost.Token && !lock.GrantedAt.Before(since) {
				if granted = true; !finished {
					next, finished = lock, lock.End == sema.EndReleased || t.overlap && time.Since(lock.GrantedAt) > r.section/4
				}
			}
		}
		for _, summary := range page.Summaries { // of normal releases, which the target cannot have made
			if !summary.Prefix && summary.LastToken > lost.Token && summary.To.After(since) {
				granted, finished = true, true
			}
		}
		return finished
	}
	poll(ctx, patience+max(ttl, r.section), func() bool { return slices.ContainsFunc(lost.Parts, finishedUnder) })
	if next.Token != 0 {
		r.noteLock(next)
	}
	return granted
}
