package transport

import (
	"context"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// membership returns the backend, if its cluster can change its members.
func (h *handler) membership() (Membership, error) {
	if m, ok := h.backend.(Membership); ok {
		return m, nil
	}
	return nil, status.Error(codes.Unimplemented, "this cluster does not support membership changes")
}

// Join implements semav1.SemaServer.
func (h *handler) Join(ctx context.Context, m *semav1.JoinRequest) (*semav1.JoinResponse, error) {
	return serve(ctx, h, m, semav1.SemaClient.Join, func() (*semav1.JoinResponse, error) {
		if h.fromClients {
			return nil, status.Error(codes.PermissionDenied, "nodes must join through the Raft port")
		}
		req := JoinRequest{ID: m.GetId(), RaftAddr: m.GetRaftAddr(), Moves: m.GetMoves(), Level: max(1, int(m.GetLevel())), Access: m.GetAccess()}
		if n := copy(req.Incarnation[:], m.GetIncarnation()); n != len(m.GetIncarnation()) || n != 0 && n != len(req.Incarnation) {
			return nil, &sema.InvalidError{Field: "incarnation", Value: strconv.Itoa(len(m.GetIncarnation())) + " bytes", Limit: "0 or 16 bytes"}
		}
		if err := req.Validate(); err != nil {
			return nil, err
		}
		b, err := h.membership()
		if err != nil {
			return nil, err
		}
		index, err := b.Join(ctx, req)
		return &semav1.JoinResponse{Index: index}, err
	})
}

// FindMember implements semav1.SemaServer.
func (h *handler) FindMember(ctx context.Context, m *semav1.FindMemberRequest) (*semav1.FindMemberResponse, error) {
	return serve(ctx, h, m, semav1.SemaClient.FindMember, func() (*semav1.FindMemberResponse, error) {
		if err := wire.ValidateNodeID(m.GetId()); err != nil {
			return nil, err
		}
		b, err := h.membership()
		if err != nil {
			return nil, err
		}
		name, err := b.Member(ctx, m.GetId())
		return &semav1.FindMemberResponse{Member: name}, err
	})
}

// Remove implements semav1.SemaServer.
func (h *handler) Remove(ctx context.Context, m *semav1.RemoveRequest) (*semav1.RemoveResponse, error) {
	return serve(ctx, h, m, semav1.SemaClient.Remove, func() (*semav1.RemoveResponse, error) {
		req := RemoveRequest{ID: m.GetId(), Member: m.GetMember(), Force: m.GetForce(), Audited: h.account(ctx) != nil}
		if err := req.Validate(); err != nil {
			return nil, err
		}
		b, err := h.membership()
		if err != nil {
			return nil, err
		}
		return &semav1.RemoveResponse{}, b.Remove(ctx, req)
	})
}

// TransferLeadership implements semav1.SemaServer.
func (h *handler) TransferLeadership(ctx context.Context, m *semav1.TransferLeadershipRequest) (*semav1.TransferLeadershipResponse, error) {
	return serve(ctx, h, m, semav1.SemaClient.TransferLeadership, func() (*semav1.TransferLeadershipResponse, error) {
		if id := m.GetId(); id != "" {
			if err := wire.ValidateNodeID(id); err != nil {
				return nil, err
			}
		}
		b, err := h.membership()
		if err != nil {
			return nil, err
		}
		leader, err := b.TransferLeadership(ctx, m.GetId())
		return &semav1.TransferLeadershipResponse{Id: leader}, err
	})
}

// Join implements semav1.SemaClient.
func (l *Local) Join(ctx context.Context, m *semav1.JoinRequest, _ ...grpc.CallOption) (*semav1.JoinResponse, error) {
	return l.handler.Join(inProcess(ctx, nil), m)
}

// FindMember implements semav1.SemaClient.
func (l *Local) FindMember(ctx context.Context, m *semav1.FindMemberRequest, _ ...grpc.CallOption) (*semav1.FindMemberResponse, error) {
	return l.handler.FindMember(inProcess(ctx, nil), m)
}

// Remove implements semav1.SemaClient.
func (l *Local) Remove(ctx context.Context, m *semav1.RemoveRequest, _ ...grpc.CallOption) (*semav1.RemoveResponse, error) {
	return l.handler.Remove(inProcess(ctx, nil), m)
}

// TransferLeadership implements semav1.SemaClient.
func (l *Local) TransferLeadership(ctx context.Context, m *semav1.TransferLeadershipRequest, _ ...grpc.CallOption) (*semav1.TransferLeadershipResponse, error) {
	return l.handler.TransferLeadership(inProcess(ctx, nil), m)
}
