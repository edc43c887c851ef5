package httpapi

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/wire"
)

const (
	// tryTime limits one try of a call that does not wait in a queue. It ends a try at a leader that hangs, and is
	// extended while the leader has a backlog.
	tryTime = 2 * time.Second
	// minTryTime is the limit of a try that starts when leaderlessTime is nearly over.
	minTryTime = 250 * time.Millisecond
	// leaderlessTime is how long a wait with an attempt stays at a node that has no leader. Its caller must reach
	// another node before the next leader drops its queue position.
	leaderlessTime = 3 * time.Second
	// The pause between two tries is random, up to a limit that doubles from minPause to maxPause.
	minPause, maxPause = 25 * time.Millisecond, 500 * time.Millisecond
)

// errWaitOver is the cause with which a wait's context is canceled when its time is up.
var errWaitOver = errors.New("the wait is over")

// operation makes the backend calls for one request, and retries them through elections and overload. Its methods
// never return [sema.ErrOutcomeUnknown]. They set submitted instead, and [operation.result] takes that into account.
type operation struct {
	backend   Backend
	stopping  context.Context
	budget    *retry.Budget    // of all requests to this node; nil for a renewal, which is exempt
	slowCalls *retry.SlowCalls // of all requests to this node
	keepOpen  bool             // a try may take all of responseTime
	priority  wire.Priority    // for the memory of its calls

	// submitted is true if a try may have taken effect that the response does not report.
	submitted bool
	// leaderSeen, if not zero, is the last time at which this node may have had a leader. The operation then gives up
	// after leaderlessTime without one.
	leaderSeen time.Time
	// deadlock is the suspected deadlock in the last queue position of a nested wait, or nil.
	deadlock *sema.Deadlock
}

func (a *api) newOperation(backend Backend) operation {
	return operation{backend: backend, stopping: a.Stopping, budget: a.budget, slowCalls: &a.slowCalls}
}

// result returns the error to report for a write that ended with err.
func (op *operation) result(err error) error {
	if op.unknown(err) {
		return &sema.OutcomeUnknownError{Cause: err}
	}
	return err
}

// unknown reports whether a write that ended with err may have taken effect nevertheless. It relies on every try
// after a submitted one ending as a retry, for which [sema.ErrFull] is the log's decision.
func (op *operation) unknown(err error) bool {
	if err == nil || !op.submitted {
		return false
	}
	return !errors.Is(err, sema.ErrNotHeld) && !errors.Is(err, sema.ErrNotFound) &&
		!errors.Is(err, sema.ErrAttemptFinished) && !errors.Is(err, sema.ErrFull)
}

// transient reports whether a later try may succeed.
func transient(err error) bool {
	return leaderless(err) || errors.Is(err, sema.ErrOverloaded) || errors.Is(err, sema.ErrClosed)
}

// nodeFull reports whether this node has no memory even for a wait that may already be queued.
func nodeFull(err error) bool {
	unknown, ok := err.(*sema.OutcomeUnknownError)
	return ok && errors.Is(unknown.Cause, sema.ErrOverloaded)
}

func leaderless(err error) bool {
	return errors.Is(err, sema.ErrNotLeader) || errors.Is(err, sema.ErrNoLeader)
}

// call retries a call that does not wait in a queue, for at most responseTime. It fails at once if the node has no
// memory for that.
func (op *operation) call(ctx context.Context, try func(context.Context) error) error {
	ctx, release, err := op.backend.Reserve(ctx, op.priority, 0)
	if err != nil {
		return err
	}
	defer release()
	end := time.Now().Add(responseTime)
	return op.retry(ctx, end.Add(-tryTime), func() error {
		began := time.Now()
		ctx, cancel := context.WithTimeout(ctx, min(op.tryLimit(), max(tryTime, end.Sub(began))))
		defer cancel()
		err := try(ctx)
		if err == nil || errors.Is(err, sema.ErrOverloaded) {
			op.slowCalls.Observe(time.Since(began))
		}
		return err
	})
}

// invoke is [operation.call] for a backend method whose request is the same in every try.
func invoke[Request, Result any](ctx context.Context, op *operation, method func(context.Context, Request) (Result, error),
	req Request) (result Result, err error) {
	err = op.call(ctx, func(ctx context.Context) (err error) {
		result, err = method(ctx, req)
		return err
	})
	return result, err
}

// tryLimit returns the time limit of the next try. The backend uses most of it to wait for a leader, so it must not
// extend far beyond leaderlessTime.
func (op *operation) tryLimit() time.Duration {
	if op.keepOpen {
		return responseTime
	}
	if op.leaderSeen.IsZero() {
		return tryTime + op.slowCalls.Backlog()
	}
	return min(tryTime, max(minTryTime, leaderlessTime-time.Since(op.leaderSeen)))
}

// retry calls try until it succeeds or fails permanently. It also gives up when ctx is done, when the node stops, and
// after lastTry. That is zero for a wait.
func (op *operation) retry(ctx context.Context, lastTry time.Time, try func() error) error {
	backoff := retry.Backoff{Base: minPause, Max: maxPause}
	for retried := false; ; retried = true {
		began := time.Now()
		budget := op.budget
		err := try()
		switch {
		case nodeFull(err) && !op.leaderSeen.IsZero(): // the caller must reach another node to keep its queue position
			op.submitted = true
			return errors.Unwrap(err)
		case err != nil && (errors.Is(err, sema.ErrOutcomeUnknown) || !apierror.Documented(err)):
			if err = op.noResponse(err); lastTry.IsZero() {
				backoff.Waited(time.Since(began))
			}
		case !transient(err):
			if retried && budget != nil {
				budget.Succeeded()
			}
			return err
		case leaderless(err) && !op.leaderSeen.IsZero() && time.Since(op.leaderSeen) >= leaderlessTime:
			return err
		}
		longest := maxPause
		if left := leaderlessTime - time.Since(op.leaderSeen); !op.leaderSeen.IsZero() && left > 0 {
			longest = min(longest, left)
		}
		pause := min(backoff.Next(), longest)
		if !lastTry.IsZero() {
			longest = min(longest, time.Until(lastTry))
		} else if op.submitted { // a delay could cost the queue position
			budget = nil
		}
		if pause > longest || !op.sleep(ctx, budget, pause, longest) {
			if op.stopping.Err() != nil {
				return sema.ErrClosed
			}
			return err
		}
	}
}

// noResponse records a try whose outcome is unknown. It returns the error to report if the try turns out not to matter,
// because it was a read or has been undone.
func (op *operation) noResponse(err error) error {
	op.submitted = true
	if !op.leaderSeen.IsZero() {
		op.leaderSeen = time.Now()
	}
	if unknown, ok := errors.AsType[*sema.OutcomeUnknownError](err); ok && unknown.Cause != nil {
		err = unknown.Cause
	}
	return apierror.WithKind(sema.ErrNoLeader, errors.New("no response from the leader: "+err.Error()))
}

// sleep is [retry.Budget.Sleep]. It returns false as soon as ctx is done or the node stops.
func (op *operation) sleep(ctx context.Context, budget *retry.Budget, pause, longest time.Duration) bool {
	budget.Sleep(ctx, op.stopping.Done(), pause, longest)
	return ctx.Err() == nil && op.stopping.Err() == nil
}

// acquire sends an acquire that does not wait.
func (op *operation) acquire(ctx context.Context, req wire.AcquireRequest) (info sema.Info, err error) {
	err = op.call(ctx, func(ctx context.Context) (err error) {
		req.Retry = req.Retry || op.submitted
		info, err = checkStatus(op.backend.Acquire(ctx, req))
		return err
	})
	return info, err
}

// wait waits in the queue until the given time, and keeps its position across leader changes. If that time passes
// first, over is true, err is the last try's error, and the attempt may still be queued or already granted.
func (op *operation) wait(ctx context.Context, req wire.AcquireRequest, until time.Time,
	onPlace func(sema.Place)) (info sema.Info, over bool, err error) {

	// The context has no deadline. The leader would drop the waiter at the deadline, and revoke a last-moment grant.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(time.Until(until), func() { cancel(errWaitOver) }).Stop()
	defer context.AfterFunc(op.stopping, func() { cancel(sema.ErrClosed) })()
	var deadlock *sema.Deadlock
	report := onPlace
	if req.Under != nil {
		report = func(p sema.Place) {
			deadlock = p.Deadlock
			if onPlace != nil {
				onPlace(p)
			}
		}
	}
	err = op.retry(ctx, time.Time{}, func() (err error) {
		req.Retry = req.Retry || op.submitted
		deadlock = nil // a new leader would not report the end of a deadlock
		info, err = checkStatus(op.backend.Wait(ctx, req, report))
		return err
	})
	op.deadlock = deadlock
	return info, transient(err) && errors.Is(context.Cause(ctx), errWaitOver), err
}

// renewGrant restarts the TTL of a lock that was granted some time ago. If the lock is gone, it returns
// [sema.ErrAttemptFinished]. If the lock is past its cutoff, it returns a [grantCutOffError].
func (op *operation) renewGrant(ctx context.Context, grant sema.Info) (sema.Info, error) {
	op.submitted = true // if the renewal fails, the lock is still held
	op.budget = nil
	op.priority = wire.PriorityFollowUp
	info, err := invoke(ctx, op, op.backend.Touch, wire.TouchRequest{Name: grant.Name, Token: grant.Token})
	if cutoff, ok := errors.AsType[*sema.CutoffError](err); ok {
		err = grantCutOffError{cutoff.Reason}
	} else if errors.Is(err, sema.ErrNotHeld) || lease.OtherGrant(grant.CreatedAt, info.CreatedAt) {
		err = sema.ErrAttemptFinished
	}
	return info, err
}

// grantCutOffError is the result of an acquire whose lock can no longer be renewed. The grant must not be returned,
// because the caller would count a full TTL from its request.
type grantCutOffError struct{ reason sema.CutoffReason }

func (e grantCutOffError) Error() string {
	what := "was revoked"
	if e.reason == sema.MaxHoldTime {
		what = "reached its maximum hold time"
	}
	return "the lock for this attempt " + what + " before it could be returned: do not start the work"
}

func (grantCutOffError) Unwrap() error { return sema.ErrAttemptFinished }

// checkStatus treats a response that this version does not understand as lost, because it may be a grant.
func checkStatus(info sema.Info, err error) (sema.Info, error) {
	grantWithoutToken := info.Status == sema.Acquired && info.Token == 0
	if err == nil && (!info.Status.Valid() || grantWithoutToken) {
		err = &sema.OutcomeUnknownError{Cause: errors.New("unrecognized status " + info.Status.String())}
	}
	return info, err
}
