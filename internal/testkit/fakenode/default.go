package fakenode

import (
	"context"
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// Default is a [wire.Backend] without state, which rejects every request with the gRPC code Unimplemented and starts no
// asynchronous calls. A test double embeds it, and defines the methods that its test needs.
type Default struct{}

var _ wire.Backend = Default{}

var errUnimplemented = status.Error(codes.Unimplemented, "the fake node does not implement this call")

// Watch implements [wire.Backend].
func (Default) Watch(context.Context, wire.WatchRequest, func(wire.EncodedChange) error) error {
	return errUnimplemented
}

// CountHolds implements [wire.Backend].
func (Default) CountHolds(context.Context, wire.HoldsRequest) (wire.HoldsPage, error) {
	return wire.HoldsPage{}, errUnimplemented
}

// EndHolds implements [wire.Backend].
func (Default) EndHolds(context.Context, wire.HoldsRequest) (wire.HoldsPage, error) {
	return wire.HoldsPage{}, errUnimplemented
}

// Save implements [wire.Backend].
func (Default) Save(context.Context, sema.SaveRequest, io.Writer) error {
	return errUnimplemented
}

// Join implements [wire.Backend].
func (Default) Join(context.Context, wire.JoinRequest) (uint64, error) {
	return 0, errUnimplemented
}

// Member implements [wire.Backend].
func (Default) Member(context.Context, string) (string, error) {
	return "", errUnimplemented
}

// Remove implements [wire.Backend].
func (Default) Remove(context.Context, wire.RemoveRequest) error {
	return errUnimplemented
}

// TransferLeadership implements [wire.Backend].
func (Default) TransferLeadership(context.Context, string) (string, error) {
	return "", errUnimplemented
}

// Acquire implements [wire.Backend].
func (Default) Acquire(context.Context, wire.AcquireRequest) (sema.Info, error) {
	return sema.Info{}, errUnimplemented
}

// Wait implements [wire.Backend].
func (Default) Wait(context.Context, wire.AcquireRequest, func(sema.Place)) (sema.Info, error) {
	return sema.Info{}, errUnimplemented
}

// Touch implements [wire.Backend].
func (Default) Touch(context.Context, wire.TouchRequest) (sema.Info, error) {
	return sema.Info{}, errUnimplemented
}

// TouchAll implements [wire.Backend].
func (Default) TouchAll(context.Context, wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	return nil, errUnimplemented
}

// Release implements [wire.Backend].
func (Default) Release(context.Context, wire.ReleaseRequest) (bool, error) {
	return false, errUnimplemented
}

// ForceRelease implements [wire.Backend].
func (Default) ForceRelease(context.Context, wire.ForceReleaseRequest) (sema.Info, error) {
	return sema.Info{}, errUnimplemented
}

// Revoke implements [wire.Backend].
func (Default) Revoke(context.Context, wire.RevokeRequest) (sema.Info, error) {
	return sema.Info{}, errUnimplemented
}

// Swap implements [wire.Backend].
func (Default) Swap(context.Context, wire.SwapRequest) (wire.SwapResult, error) {
	return wire.SwapResult{}, errUnimplemented
}

// SetLimit implements [wire.Backend].
func (Default) SetLimit(context.Context, wire.LimitRequest) (sema.LimitChange, error) {
	return sema.LimitChange{}, errUnimplemented
}

// Limits implements [wire.Backend].
func (Default) Limits(context.Context, wire.LimitsRequest) ([]sema.Limit, error) {
	return nil, errUnimplemented
}

// Get implements [wire.Backend].
func (Default) Get(context.Context, sema.GetRequest) (sema.GetResult, error) {
	return sema.GetResult{}, errUnimplemented
}

// List implements [wire.Backend].
func (Default) List(context.Context, sema.ListRequest) (sema.ListResult, error) {
	return sema.ListResult{}, errUnimplemented
}

// History implements [wire.Backend].
func (Default) History(context.Context, wire.HistoryRequest) (sema.History, error) {
	return sema.History{}, errUnimplemented
}

// Rank implements [wire.Backend].
func (Default) Rank(context.Context, wire.RankRequest) (sema.Ranking, error) {
	return sema.Ranking{}, errUnimplemented
}

// Deadlocks implements [wire.Backend].
func (Default) Deadlocks(context.Context, wire.DeadlocksRequest) ([]sema.Deadlock, error) {
	return nil, errUnimplemented
}

// Status implements [wire.Backend].
func (Default) Status(context.Context, wire.StatusRequest) (sema.ClusterStatus, error) {
	return sema.ClusterStatus{}, errUnimplemented
}

// Start implements [wire.Backend].
func (Default) Start(*wire.Started) bool { return false }

// Abandon implements [wire.Backend].
func (Default) Abandon(*wire.Started) {}

// StartWait implements [wire.Backend].
func (Default) StartWait(*wire.Started) bool { return false }

// EndWait implements [wire.Backend].
func (Default) EndWait(*wire.Started, error) {}

// ClusterID implements [wire.Backend].
func (Default) ClusterID() string { return "" }

// KnowsAttempt implements [wire.Backend].
func (Default) KnowsAttempt(string, sema.Attempt) bool { return false }

// IsQueued implements [wire.Backend].
func (Default) IsQueued(sema.Attempt) bool { return false }
