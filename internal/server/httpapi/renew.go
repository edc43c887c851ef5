package httpapi

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// renew makes the calls of a renewal. A slow commit may still save the lock, so a try stays open for the whole request.
// In case that try hangs at a former leader, ordinary tries run concurrently after tryTime, and the first result counts.
func (a *api) renew(ctx context.Context, backend Backend, req wire.TouchRequest) (sema.Info, error) {
	// The memory for both is reserved now. Otherwise tries that hang could take all of it, and none would get a second.
	ctx, release, err := backend.Reserve(ctx, wire.PriorityEssential, secondTryBytes)
	if err != nil {
		return sema.Info{}, err
	}
	defer release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	op := a.newOperation(backend)
	op.budget = nil
	second := op
	secondDone := make(chan struct{})
	var secondInfo sema.Info
	var secondErr error
	timer := time.AfterFunc(tryTime, func() {
		defer close(secondDone)
		if secondInfo, secondErr = invoke(ctx, &second, backend.Touch, req); decided(secondErr) {
			cancel()
		}
	})
	op.keepOpen = true
	info, err := invoke(ctx, &op, backend.Touch, req)
	cancel()
	if !timer.Stop() {
		<-secondDone
		if decided(secondErr) {
			return secondInfo, secondErr
		}
		op.submitted = op.submitted || second.submitted
	}
	return info, op.result(err)
}

// decided reports whether err is the log's result for a renewal.
func decided(err error) bool { return err == nil || errors.Is(err, sema.ErrNotHeld) }
