package client

import (
	"context"
	"errors"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/core/apierror"
)

// withWaitLimit returns the context that limits an acquire. wait is false for a call that does not queue.
func (o LockOptions) withWaitLimit(ctx context.Context, wait bool) (context.Context, context.CancelFunc) {
	switch {
	case o.Wait == 0:
		return ctx, func() {}
	case wait:
		return context.WithTimeout(ctx, o.Wait)
	default: // a short Wait, which was chosen for the queue, must not make the call fail during a failover
		return context.WithTimeout(ctx, max(o.Wait, retry.MaxResponseTime))
	}
}

// tryError returns the error for a call that does not queue. If the call reached its limit and the cluster returned
// during the cleanup, err describes a holder. The cause of the failure was the outage, however, so the result does not
// match [sema.ErrHeld]. ctx is the caller's context, and waiting is the result of withWaitLimit.
func tryError(ctx, waiting context.Context, err error) error {
	callerDeadline, _ := ctx.Deadline()
	deadline, _ := waiting.Deadline()
	reachedLimit := errors.Is(err, context.DeadlineExceeded) && !deadline.Equal(callerDeadline)
	if !reachedLimit {
		return err
	}
	if held, ok := errors.AsType[*sema.HeldError](err); ok {
		return apierror.WithKind(sema.ErrNoLeader, held.Cause)
	}
	return err
}
