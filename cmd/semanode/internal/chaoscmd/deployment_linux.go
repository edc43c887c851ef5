package chaoscmd

import (
	"context"
	"fmt"
	"time"

	"github.com/semanode/sema"
)

// This file has the faults that shut a program down and start it again.

// outageHalf is how long each of a worker's two processes meets an outage. A client retries a call for 10 s.
const outageHalf = 15 * time.Second

// outage makes the target's calls fail, first in its running process and then in a new one. It closes the ports instead
// of stalling the traffic, because a call that may have been sent fails with another error than "unavailable".
func (r *run) outage(ctx context.Context, t target) outcome {
	t.route.close()
	defer func() {
		if err := t.route.reopen(); err != nil {
			r.abort(fmt.Errorf("ending an outage: %w", err))
		}
	}()
	at := time.Now()
	lease, held := r.lease(ctx, t)
	if !held {
		return missed
	}
	_, found := r.catchSuccessor(ctx, t, lease)
	result := r.noteTakeover(ctx, t, found, at, "has its connections refused")
	if result == missed {
		return missed
	}

	r.printf("outage: refusing the connections of %v for another %v", t, 2*outageHalf)
	sleep(ctx, outageHalf)
	tree, _, _ := t.state()
	if r.terminate(ctx, t.worker) {
		t.awaitRestart(ctx, tree)
	}
	sleep(ctx, outageHalf)
	r.note(time.Now(), "fault", "%v is reconnected", t)
	return result
}

// restart stops the holder as the end of a run does, while the other workers continue.
func (r *run) restart(ctx context.Context, t target) outcome {
	lease, held := r.lease(ctx, t)
	if !held || !r.terminate(ctx, t.worker) {
		return missed
	}
	next, found := r.catchSuccessor(ctx, t, lease)
	r.noteLock(r.awaitEnd(ctx, t, 0))
	if found {
		r.noteLock(next.lock)
	}
	t.awaitRestart(ctx, t.tree)
	return effectiveIf(found)
}

// terminate makes a worker shut its program down and start it again. It returns false if the program is not running.
func (r *run) terminate(ctx context.Context, w *worker) bool {
	if ctx.Err() != nil {
		return false
	}
	select {
	case w.stop <- struct{}{}:
	default:
		return false
	}
	r.note(time.Now(), "fault", "%v gets SIGTERM", w)
	for _, lock := range r.latest {
		if lock.End == sema.StillHeld && r.workerOf(lock) == w {
			r.groups.shutDown[lock.Token] = true
		}
	}
	return true
}
