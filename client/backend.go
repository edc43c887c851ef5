package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
)

var _ transport.Backend = (*caller)(nil)

// calls is a pool of Call values. A Call must not be used after it has been returned to the pool.
var calls = sync.Pool{New: func() any { return new(transport.Call) }}

func newCall(c transport.Call) *transport.Call {
	call := calls.Get().(*transport.Call)
	*call = c
	return call
}

func (c *caller) Acquire(ctx context.Context, req transport.AcquireRequest) (sema.Info, error) {
	call := newCall(req.Call(transport.MethodAcquire))
	defer calls.Put(call)
	_, err := c.do(ctx, writeCall, call, nil)
	return call.Info, err
}

func (c *caller) Touch(ctx context.Context, req transport.TouchRequest) (sema.Info, error) {
	call := newCall(transport.Call{Method: transport.MethodTouch, Name: req.Name, Token: req.Token, Attempt: req.Attempt})
	defer calls.Put(call)
	_, err := c.do(ctx, writeCall, call, nil)
	return call.Info, err
}

// Wait blocks until it gets a response or ctx is done. If a node fails, Wait retries the same attempt
// on another node, which preserves the queue position.
func (c *caller) Wait(ctx context.Context, req transport.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	if onPosition == nil {
		onPosition = func(sema.Place) {}
	}
	call := req.Call(transport.MethodWait)
	_, err := c.do(ctx, waitCall, &call, onPosition)
	return call.Info, err
}

// TouchAll implements [transport.Backend].
func (c *caller) TouchAll(ctx context.Context, req transport.TouchAllRequest) ([]transport.TouchOutcome, error) {
	resp, _, err := unary(ctx, c, writeCall, transport.TouchAllToWire(req), semav1.SemaClient.TouchAll)
	if err != nil {
		return nil, err
	}
	if got, want := len(resp.GetOutcomes()), len(req.Holds); got != want {
		return nil, fmt.Errorf("got %d results for %d renewals: %w", got, want, sema.ErrOutcomeUnknown)
	}
	return transport.OutcomesFromWire(resp), nil
}

// Release treats "not held" and "already free" as success if an earlier try may have been applied,
// because that try has most likely released the lock.
func (c *caller) Release(ctx context.Context, req transport.ReleaseRequest) (released bool, err error) {
	released, maybeApplied, err := c.release(ctx, req)
	if maybeApplied && req.Token != 0 && (err == nil || errors.Is(err, sema.ErrNotHeld)) {
		return true, nil
	}
	return released, err
}

// ReleaseStrict is like Release, but returns [sema.ErrOutcomeUnknown] where Release assumes success. It is for
// "semanode ui".
func (c *caller) ReleaseStrict(ctx context.Context, req transport.ReleaseRequest) (released bool, err error) {
	released, maybeApplied, err := c.release(ctx, req)
	if maybeApplied && !released && (err == nil || errors.Is(err, sema.ErrNotHeld)) {
		return false, &sema.OutcomeUnknownError{Cause: errors.New("the response was lost")}
	}
	return released, err
}

// release returns the response to the last try, and whether an earlier try may have been applied.
func (c *caller) release(ctx context.Context, req transport.ReleaseRequest) (released, maybeApplied bool, err error) {
	call := newCall(transport.Call{Method: transport.MethodRelease, Name: req.Name, Token: req.Token, Attempt: req.Attempt})
	defer calls.Put(call)
	maybeApplied, err = c.do(ctx, writeCall, call, nil)
	return call.Released, maybeApplied, err
}

// ForceRelease treats "not held" and "not found" as success if an earlier try may have been applied.
// The result then has only the lock's name and token.
func (c *caller) ForceRelease(ctx context.Context, req transport.ForceReleaseRequest) (sema.Info, error) {
	resp, maybeApplied, err := unary(ctx, c, writeCall, &semav1.ForceReleaseRequest{Name: req.Name, Token: req.Token}, semav1.SemaClient.ForceRelease)
	if maybeApplied && (errors.Is(err, sema.ErrNotHeld) || errors.Is(err, sema.ErrNotFound)) {
		return sema.Info{Status: sema.ForcedReleased, Name: req.Name, Token: req.Token}, nil
	}
	return transport.InfoFromWire(resp.GetInfo()), err
}

func (c *caller) Get(ctx context.Context, req transport.GetRequest) (transport.GetResult, error) {
	if req.Holders > 0 {
		m := &semav1.GetRequest{Name: req.Name, Stale: req.Stale, Line: uint32(req.Line), Token: req.Token, Holders: uint32(req.Holders), HoldersAfter: req.HoldersAfter}
		resp, _, err := unary(ctx, c, readCall, m, semav1.SemaClient.Get)
		return transport.GetResultFromWire(resp), err
	}
	call := &transport.Call{Method: transport.MethodGet, Name: req.Name, Stale: req.Stale, Line: req.Line, Token: req.Token}
	_, err := c.do(ctx, readCall, call, nil)
	return transport.GetResult{Info: call.Info, Line: call.Tickets}, err
}

// List retries with smaller pages if a response is too large, which only older nodes send.
func (c *caller) List(ctx context.Context, req transport.ListRequest) (transport.ListResult, error) {
	m := &semav1.ListRequest{Prefix: req.Prefix, PageToken: req.After, PageSize: uint32(req.Limit), Stale: req.Stale, Line: uint32(req.Line), Holders: uint32(req.Holders)}
	resp, _, err := unary(ctx, c, readCall, m, semav1.SemaClient.List)
	for errors.Is(err, errTooLarge) && m.GetPageSize() != 1 {
		m = proto.CloneOf(m) // gRPC may still refer to the last request
		m.PageSize = max(1, cmp.Or(m.GetPageSize(), transport.DefaultPageSize)/10)
		resp, _, err = unary(ctx, c, readCall, m, semav1.SemaClient.List)
	}
	return transport.ListResult{Infos: transport.InfosFromWire(resp.GetInfos()), Next: resp.GetNextPageToken(), Lines: transport.LinesFromWire(resp.GetLines()), Holders: transport.HoldersFromWire(resp.GetHolders())}, err
}

func (c *caller) Status(ctx context.Context, req transport.StatusRequest) (transport.ClusterStatus, error) {
	resp, _, err := unary(ctx, c, readCall, &semav1.StatusRequest{NodeOnly: req.NodeOnly}, semav1.SemaClient.Status)
	return transport.StatusFromWire(resp), err
}
