package workload

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// revoke revokes the current holder's lock, as an administrator would.
func (w *Worker) revoke(name string) {
	info, outcome := w.get(name)
	if outcome != oracle.OK || info.Token == 0 {
		return
	}
	grace := w.grace()
	ctx, cancel, call := w.begin(oracle.Op{Kind: oracle.Revoke, Name: name, Token: info.Token, Grace: grace})
	defer cancel()
	info, err := w.client.Revoke(ctx, name, info.Token, grace)
	recordTakeAway(call, info, err)
}

// grace returns the grace period of a revocation, which is zero for half of them.
func (w *Worker) grace() time.Duration {
	return time.Duration(w.chance.Int64N(2) * w.chance.Int64N(int64(3*w.Timeout)))
}

// recordEnd waits until work is done or the lock is lost, and records the end of the handle. If the lock
// is revoked or reaches its maximum hold time, the holder ignores the signal for as long as its lease
// allows. It may run concurrently with the worker's other methods.
func (w *Worker) recordEnd(work context.Context, lock *client.Lock, held *oracle.Held) {
	select {
	case <-lock.Context().Done():
	case <-work.Done():
	}
	cause := context.Cause(lock.Context())
	if !errors.Is(cause, sema.ErrRevoked) || time.Until(lock.Deadline()) <= 0 {
		held.End(cause != nil && w.stop.Err() == nil, w.rec.At(lock.Deadline()))
		return
	}
	if errors.Is(cause, sema.ErrMaxHoldTime) {
		held.Stop(sema.MaxHoldTime)
	} else {
		held.Stop(sema.Revoked)
	}
	for time.Until(lock.Deadline()) > 0 { // renewals continue during a grace period
		if !wakeup.Sleep(w.stop, time.Until(lock.Deadline())) {
			break
		}
	}
	held.End(false, w.rec.At(lock.Deadline()))
}
