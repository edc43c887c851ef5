package transport

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/access"
	"github.com/semanode/sema/internal/rpcclient"
	"github.com/semanode/sema/transport/semav1"
)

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
		leader, ok := rpcclient.ForwardedTo(ctx)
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
