package caller

import (
	"context"
	"errors"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Acquire implements [wire.ClientAPI].
func (c *Caller) Acquire(ctx context.Context, req wire.AcquireRequest) (sema.Info, error) {
	call := newCall(req.Call(wire.MethodAcquire))
	defer calls.Put(call)
	_, err := c.do(ctx, writeCall, call, nil)
	return call.Info, err
}

// Wait blocks until it gets a response or ctx is done. If a node fails, Wait retries the same attempt
// on another node, which preserves the queue position.
func (c *Caller) Wait(ctx context.Context, req wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	call := req.Call(wire.MethodWait)
	_, err := c.do(ctx, waitCall, &call, func(place sema.Place) {
		c.first.settle()
		if onPosition != nil {
			onPosition(place)
		}
	})
	return call.Info, err
}

// Release treats "not held" and "already free" as success if an earlier try may have been applied,
// because that try has most likely released the lock.
func (c *Caller) Release(ctx context.Context, req wire.ReleaseRequest) (released bool, err error) {
	released, maybeApplied, err := c.ReleaseRaw(ctx, req)
	if maybeApplied && req.Token != 0 && (err == nil || errors.Is(err, sema.ErrNotHeld)) {
		return true, nil
	}
	return released, err
}

// ReleaseStrict implements [wire.ClientAPI].
func (c *Caller) ReleaseStrict(ctx context.Context, req wire.ReleaseRequest) (released bool, err error) {
	released, maybeApplied, err := c.ReleaseRaw(ctx, req)
	if maybeApplied && !released && (err == nil || errors.Is(err, sema.ErrNotHeld)) {
		return false, &sema.OutcomeUnknownError{Cause: errors.New("the response was lost")}
	}
	return released, err
}

// ReleaseRaw is like Release, but returns the response to the last try, and whether an earlier try may have been applied.
func (c *Caller) ReleaseRaw(ctx context.Context, req wire.ReleaseRequest) (released, maybeApplied bool, err error) {
	call := newCall(wire.Call{Method: wire.MethodRelease, Name: req.Name, Token: req.Token, Attempt: req.Attempt})
	defer calls.Put(call)
	maybeApplied, err = c.do(ctx, releaseCall, call, nil)
	return call.Released, maybeApplied, err
}

// ForceRelease treats "not held" and "not found" as success if an earlier try may have been applied.
// The result then has only the lock's name and token.
func (c *Caller) ForceRelease(ctx context.Context, req wire.ForceReleaseRequest) (sema.Info, error) {
	m := &semav1.ForceReleaseRequest{Name: req.Name, Token: req.Token}
	resp, maybeApplied, err := unary(ctx, c, writeCall, m, semav1.SemaClient.ForceRelease)
	if maybeApplied && (errors.Is(err, sema.ErrNotHeld) || errors.Is(err, sema.ErrNotFound)) {
		return sema.Info{Status: sema.ForcedReleased, Name: req.Name, Token: req.Token}, nil
	}
	return wire.InfoFromWire(resp.GetInfo()), err
}

// Revoke treats "not held" and "not found" as success if an earlier try may have been applied, because
// the holder has then most likely released the lock in response to it.
func (c *Caller) Revoke(ctx context.Context, req wire.RevokeRequest) (sema.Info, error) {
	resp, maybeApplied, err := callService(ctx, c, writeCall, wire.RevokeToWire(req), rpcclient.Services.Revoke)
	if maybeApplied && (errors.Is(err, sema.ErrNotHeld) || errors.Is(err, sema.ErrNotFound)) {
		info := sema.Info{Status: sema.OwnedBySomeoneElse, Name: req.Name, Token: req.Token}
		info.SetCutoff(sema.Cutoff{Reason: sema.Revoked})
		return info, nil
	}
	return wire.InfoFromWire(resp.GetInfo()), err
}
