package transport

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/access"
	"github.com/semanode/sema/transport/semav1"
)

// Forcer is a [Backend] that can count and release locks in bulk. On a node that is not the leader,
// its methods return [sema.NotLeaderError]. Each call processes one page, which takes at most half
// a second.
type Forcer interface {
	// CountHolds counts the selected locks.
	CountHolds(ctx context.Context, req HoldsRequest) (HoldsPage, error)
	// EndHolds releases the selected locks, regardless of who holds them. Repeating the request
	// releases no other locks.
	EndHolds(ctx context.Context, req HoldsRequest) (HoldsPage, error)
}

// HoldsRequest selects the locks on names that start with Prefix and sort after After.
type HoldsRequest struct {
	Prefix string
	After  string // Next of the previous page
	// UpTo is the highest token to include, which excludes locks that were granted later. For
	// CountHolds only, zero means the last token granted.
	UpTo uint64
}

// Validate checks the request and returns all errors, joined.
func (r HoldsRequest) Validate() error {
	var prefix, after error
	if r.Prefix != "" {
		prefix = renameField("prefix", sema.ValidateName(r.Prefix))
	}
	if r.After != "" {
		after = renameField("after", sema.ValidateName(r.After))
	}
	return errors.Join(prefix, after)
}

// HoldsPage is the result for one page of locks.
type HoldsPage struct {
	Holds uint64 // number of locks counted or released
	Next  string // the last name examined
	More  bool   // if true, repeat the request with Next as After
	UpTo  uint64 // the requested UpTo or, if that was 0, the last token granted before the call
	// Unsure is true if Holds is only a lower bound, because the leader changed during the call.
	Unsure bool
}

// forceHandler is the gRPC service for many holds over a Backend.
type forceHandler struct {
	semav1.UnimplementedForceServer
	*handler
}

// CountHolds implements semav1.ForceServer.
func (h forceHandler) CountHolds(ctx context.Context, m *semav1.CountHoldsRequest) (*semav1.CountHoldsResponse, error) {
	return serve(ctx, h.handler, m, forceAtLeader(h.handler, semav1.ForceClient.CountHolds), func() (*semav1.CountHoldsResponse, error) {
		page, err := h.holds(ctx, HoldsRequest{Prefix: m.GetPrefix(), After: m.GetAfter(), UpTo: m.GetUpTo()}, Forcer.CountHolds)
		return &semav1.CountHoldsResponse{Holds: page.Holds, Next: page.Next, More: page.More, UpTo: page.UpTo}, err
	})
}

// EndHolds implements semav1.ForceServer.
func (h forceHandler) EndHolds(ctx context.Context, m *semav1.EndHoldsRequest) (*semav1.EndHoldsResponse, error) {
	return serve(ctx, h.handler, m, forceAtLeader(h.handler, semav1.ForceClient.EndHolds), func() (*semav1.EndHoldsResponse, error) {
		if m.GetUpTo() == 0 {
			return nil, &sema.InvalidError{Field: "up_to", Value: "0", Limit: "the highest token to release, as returned by CountHolds"}
		}
		page, err := h.holds(ctx, HoldsRequest{Prefix: m.GetPrefix(), After: m.GetAfter(), UpTo: m.GetUpTo()}, Forcer.EndHolds)
		return &semav1.EndHoldsResponse{Ended: page.Holds, Next: page.Next, More: page.More, PerhapsMoreEnded: page.Unsure}, err
	})
}

// holds asks the backend, if it knows how.
func (h *handler) holds(ctx context.Context, req HoldsRequest, ask func(Forcer, context.Context, HoldsRequest) (HoldsPage, error)) (HoldsPage, error) {
	if err := req.Validate(); err != nil {
		return HoldsPage{}, err
	}
	b, ok := h.backend.(Forcer)
	if !ok {
		return HoldsPage{}, status.Error(codes.Unimplemented, "this node does not support releasing locks by prefix")
	}
	return ask(b, ctx, req)
}

// forceAtLeader passes a call on to the leader. It has the form that the calls of other
// services have which are passed on.
func forceAtLeader[Req, Resp any](h *handler, call func(semav1.ForceClient, context.Context, *Req, ...grpc.CallOption) (*Resp, error)) remoteMethod[Req, Resp] {
	return func(_ semav1.SemaClient, ctx context.Context, m *Req, opts ...grpc.CallOption) (*Resp, error) {
		leader, ok := forwardedTo(ctx)
		if !ok {
			return nil, status.Error(codes.Internal, "no leader to forward the request to")
		}
		peer, err := h.peers.Force(leader.RaftAddr)
		if err != nil {
			return nil, err
		}
		resp, err := call(peer, ctx, m, opts...)
		if status.Code(err) == codes.Unimplemented { // and nothing has happened
			return nil, ErrorToStatus(TooOldToForce("node " + leader.ID + " (the leader)"))
		}
		return resp, err
	}
}

// TooOldToForce returns the error for a node whose version does not have the Force service. It
// matches [sema.ErrUpgrading].
func TooOldToForce(who string) error {
	return fmt.Errorf("%w: %s runs a version that can only release locks one at a time", sema.ErrUpgrading, who)
}

// CountHolds implements semav1.ForceClient.
func (l *Local) CountHolds(ctx context.Context, m *semav1.CountHoldsRequest, _ ...grpc.CallOption) (*semav1.CountHoldsResponse, error) {
	return forceHandler{handler: l.handler}.CountHolds(inProcess(ctx, nil), m)
}

// EndHolds implements semav1.ForceClient.
func (l *Local) EndHolds(ctx context.Context, m *semav1.EndHoldsRequest, _ ...grpc.CallOption) (*semav1.EndHoldsResponse, error) {
	return forceHandler{handler: l.handler}.EndHolds(inProcess(ctx, nil), m)
}

var _ semav1.ForceClient = (*Local)(nil)

// mayOnAll returns nil if an identity has the right on all names that start with this prefix. If it
// has the right only on some of them, the whole request is refused. Otherwise some holds would
// remain, and the caller would not know why.
func mayOnAll(id *access.Identity, right access.Right, prefix string) error {
	if id.Has(right, prefix) { // by a rule for the prefix, or for a shorter one
		return nil
	}
	within, err := id.Within(right, prefix)
	if err != nil {
		return err
	}
	return &partlyDenied{sema.DeniedError{Identity: id.Name(), Right: right.String(), Name: prefix}, within}
}

// partlyDenied is the error for a right that an identity has on some of the names only.
type partlyDenied struct {
	denied sema.DeniedError
	within []string // the prefixes that it has the right on
}

// shownPrefixes is how many prefixes an error names.
const shownPrefixes = 5

func (e *partlyDenied) Error() string {
	within := make([]string, 0, shownPrefixes+1)
	for i, prefix := range e.within {
		if i == shownPrefixes {
			within = append(within, fmt.Sprintf("and %d more", len(e.within)-i))
			break
		}
		within = append(within, fmt.Sprintf("%q", prefix))
	}
	return fmt.Sprintf("permission denied: identity %s has the right %q on only some of the names that start with %q: use %s",
		e.denied.Identity, e.denied.Right, e.denied.Name, strings.Join(within, ", "))
}

// Unwrap returns the error without what is allowed.
func (e *partlyDenied) Unwrap() error { return &e.denied }
