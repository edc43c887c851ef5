package httpapi

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/lib/system/boottime"
	"github.com/semanode/sema/internal/wire"
)

// An acquire without an attempt gets one from this node. No other node can receive a copy of it, and its caller cannot
// ask for the outcome later. This node therefore undoes it whenever it cannot deliver a grant.

const (
	// maxRounds limits the attempts that one request uses. A request needs another one if the previous one only
	// reclaimed an expired lock, or if its lock ended before it could be returned.
	maxRounds = 8
	// undoTime limits the undoing of an acquire. If that fails, the leader drops the waiter, and the lock expires.
	undoTime = 5 * time.Second
)

// allocators provides the attempts of one identity. The cluster may limit the client IDs that an identity uses, so all
// of its requests share them. Waits have their own, because they stay open for long.
type allocators struct{ tries, waits session.Allocator }

// allocatorsByIdentity has one entry for each identity in the access file that has used this node.
type allocatorsByIdentity struct {
	mu  sync.Mutex
	all map[string]allocators
}

func (n *allocatorsByIdentity) get(identity string) allocators {
	n.mu.Lock()
	defer n.mu.Unlock()
	of, ok := n.all[identity]
	if !ok {
		if n.all == nil {
			n.all = map[string]allocators{}
		}
		of = allocators{session.NewAllocator(), session.NewAllocator()}
		n.all[identity] = of
	}
	return of
}

// acquireUnkeyed serves an acquire without an attempt. It returns the attempt that it used last.
func (op *operation) acquireUnkeyed(ctx context.Context, from allocators, req wire.AcquireRequest,
	wait time.Duration) (info sema.Info, used sema.Attempt, err error) {

	until := time.Now().Add(wait)
	waiting := wait > 0
	for range maxRounds {
		allocator := from.tries
		if waiting {
			allocator = from.waits
		}
		attempt := allocator.Begin()
		over := false
		req.Attempt = attempt.Attempt
		op.submitted = false
		op.priority = wire.PriorityOrdinary
		if waiting {
			info, over, err = op.waitAndRenew(ctx, req, until)
		} else {
			info, err = op.acquire(ctx, req)
		}
		var undoErr error
		_, cutOff := err.(grantCutOffError)
		if cutOff || op.unknown(err) {
			undoErr = op.undo(ctx, req.Name, req.Attempt)
		}
		attempt.End()

		switch {
		case undoErr != nil: // not wrapped, because its kind must not decide the outcome of the acquire
			return info, req.Attempt, op.result(fmt.Errorf("%w (undoing the acquire also failed: %v)", err, undoErr))
		case cutOff: // another round would defeat a revocation, or reach the maximum again
			return info, req.Attempt, err
		case over && op.submitted: // an acquire that does not wait reports the current holder
		case errors.Is(err, sema.ErrAttemptFinished):
		case err == nil && wait > 0 && (info.Status == sema.ForcedReleased || info.Status == sema.ReleasedInTheMeanTime):
		default:
			return info, req.Attempt, err
		}
		waiting = time.Now().Before(until)
	}
	return info, req.Attempt, err
}

// waitAndRenew is [operation.wait], but renews a grant if the wait took more than a third of the TTL.
func (op *operation) waitAndRenew(ctx context.Context, req wire.AcquireRequest,
	until time.Time) (info sema.Info, over bool, err error) {
	sent := boottime.Now()
	info, over, err = op.wait(ctx, req, until, nil)
	if err == nil && info.Status == sema.Acquired && sent.Elapsed() >= req.Timeout/3 {
		info, err = op.renewGrant(ctx, info)
	}
	return info, over, err
}

// undo removes an attempt's waiter or releases its lock, and prevents a later grant. It runs even if ctx is done.
func (op *operation) undo(ctx context.Context, name string, attempt sema.Attempt) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTime)
	defer cancel()
	op.priority = wire.PriorityFollowUp
	_, err := invoke(ctx, op, op.backend.Release, wire.ReleaseRequest{Name: name, Attempt: attempt})
	if errors.Is(err, sema.ErrNotHeld) || errors.Is(err, sema.ErrAttemptFinished) {
		return nil
	}
	return err
}
