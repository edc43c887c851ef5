package httpapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// An acquire with an attempt can arrive several times, at any nodes and in any order, and a proxy repeats it without
// "retry". Only the log may therefore accept or reject it. A node never undoes it, because another copy may already
// have delivered the grant.

// acquireText serves an acquire whose attempt is a text. A 409 is final: the attempt is never granted later.
//
// An attempt that reclaims an expired lock is thereby decided, without a grant. The request then continues with the
// next sequence number of the text's client ID. The log repeats that outcome to every copy, so all copies reach the
// same number.
func (op *operation) acquireText(ctx context.Context, req wire.AcquireRequest, wait time.Duration) (info sema.Info, err error) {
	until := time.Now().Add(wait)
	for ; req.Attempt.Seq <= maxRounds; req.Attempt.Seq++ {
		info, err = op.decide(ctx, req, until)
		if err != nil || info.Status != sema.ForcedReleased {
			break
		}
	}
	return info, err
}

// decide waits until the given time, and returns the log's decision on the attempt.
func (op *operation) decide(ctx context.Context, req wire.AcquireRequest, until time.Time) (sema.Info, error) {
	if time.Now().Before(until) {
		info, over, err := op.wait(ctx, req, until, nil)
		switch {
		case errors.Is(err, sema.ErrFull): // another copy may be queued or granted, or may still arrive
			req.Retry = true
			info, undecided := op.acquire(ctx, req)
			if undecided != nil || info.Status == sema.Acquired || info.Status == sema.ForcedReleased {
				return info, undecided // after ForcedReleased, the next attempt may hold the lock
			}
			return sema.Info{}, err
		case !over && !errors.Is(err, sema.ErrAttemptFinished): // ErrAttemptFinished: another copy may have been rejected
			return info, err
		}
	}
	// In one step, the log returns the attempt's grant, or removes its waiter and records the rejection.
	req.Retry = true
	return op.acquire(ctx, req)
}

// acquireNumbered serves an acquire whose attempt is a number. Without a wait, its response is final. After a wait, the
// attempt stays queued, so that the caller can continue the wait with another request. With untilQueued, the wait ends
// as soon as the log has confirmed its position.
func (op *operation) acquireNumbered(ctx context.Context, req wire.AcquireRequest, wait time.Duration,
	untilQueued bool) (sema.Info, error) {
	if wait == 0 {
		req.Retry = true
		return op.acquire(ctx, req)
	}
	queued := false // even for a retry, whose earlier copies may never have reached the log
	waiting, end := context.WithCancelCause(ctx)
	defer end(nil)
	var place sema.Place
	info, over, err := op.wait(waiting, req, time.Now().Add(wait), func(p sema.Place) {
		queued, place = true, p
		if untilQueued {
			end(errWaitOver)
		}
	})
	switch {
	case over && queued && untilQueued:
		return blockerAt(place, req.Name), nil
	case over && queued && op.submitted:
		info, err = op.checkQueued(ctx, req)
	case over && op.submitted:
		info, err = op.enqueue(ctx, req)
	}
	if err == nil && info.Status == sema.ReleasedInTheMeanTime { // the attempt was canceled
		err = sema.ErrAttemptFinished
	}
	return info, err
}

// checkQueued returns the current holder after a wait has ended, or the attempt's grant if that was in flight at the
// time. The leader considers such a grant delivered, and would not revoke it.
func (op *operation) checkQueued(ctx context.Context, req wire.AcquireRequest) (sema.Info, error) {
	if req.Terms != nil && req.Terms.Also.Len() > 0 {
		return op.enqueue(ctx, req) // only the log knows which name blocks a multi-lock
	}
	got, err := invoke(ctx, op, op.backend.Get, sema.GetRequest{Name: req.Name, Holders: maxHolders})
	if transient(err) {
		return sema.Info{}, err
	}
	if err == nil && !mayHold(got, req.Owner) {
		got.Info.Status = sema.OwnedBySomeoneElse
		return got.Info, nil
	}
	return op.enqueue(ctx, req) // only the log can tell whose lock it is
}

// enqueue waits only until the log returns the attempt's grant or confirms its queue position.
func (op *operation) enqueue(ctx context.Context, req wire.AcquireRequest) (sema.Info, error) {
	req.Retry = false // so that the position is reported at once
	info, err := op.awaitPosition(ctx, req)
	if errors.Is(err, sema.ErrFull) {
		// The attempt may be queued nevertheless. Only the log can reject a retry as full, but the position of a retry
		// takes up to a second.
		req.Retry = true
		req.Positions = true
		return op.awaitPosition(ctx, req)
	}
	return info, err
}

// awaitPosition sends a wait, and ends it at the first report of its queue position.
func (op *operation) awaitPosition(ctx context.Context, req wire.AcquireRequest) (info sema.Info, err error) {
	err = op.call(ctx, func(try context.Context) (err error) {
		ctx, cancel := context.WithCancel(context.WithoutCancel(try)) // at a deadline, the leader would drop the waiter
		defer cancel()
		defer context.AfterFunc(try, cancel)()
		var place sema.Place
		info, err = checkStatus(op.backend.Wait(ctx, req, func(p sema.Place) { place = p; cancel() }))
		if err != nil && place.Position > 0 {
			info = blockerAt(place, req.Name)
			op.deadlock = place.Deadlock
			err = nil
		}
		return err
	})
	return info, err
}

// blockerAt returns the refusal for a request that has a queue position.
func blockerAt(place sema.Place, name string) sema.Info {
	info := place.Holder
	info.Status = sema.OwnedBySomeoneElse
	info.Name = cmp.Or(info.Name, name)
	return info
}

// mayHold reports whether one of a semaphore's holders, listed or not, may have the given owner.
func mayHold(got sema.GetResult, owner string) bool {
	return got.Info.Owner == owner || got.Info.Sharing().Holders > max(1, len(got.Holders)) ||
		slices.ContainsFunc(got.Holders, func(h sema.Info) bool { return h.Owner == owner })
}
