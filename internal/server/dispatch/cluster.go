package dispatch

import (
	"context"
	"io"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/wire"
)

// Status implements [wire.Backend]. It counts only the limits that the caller may read.
func (c *Caller) Status(ctx context.Context, req wire.StatusRequest) (sema.ClusterStatus, error) {
	return serve(ctx, c, cmdStatus, target{immediate: req.NodeOnly}, func(ctx context.Context, r *request) (sema.ClusterStatus, error) {
		if r.auth != nil && !r.auth.id.Has(access.Read, "") {
			var err error
			if req.Within, err = r.auth.id.Within(access.Read, ""); err != nil {
				return sema.ClusterStatus{}, err
			}
		}
		return route(ctx, r, req, node.Status)
	})
}

// Join implements [wire.Backend].
func (c *Caller) Join(ctx context.Context, req wire.JoinRequest) (index uint64, err error) {
	return serve(ctx, c, cmdJoin, target{}, func(ctx context.Context, r *request) (uint64, error) {
		r.details = []any{"member", req.ID, "raft-addr", req.RaftAddr}
		if c.d.cfg.FromClients {
			return 0, status.Error(codes.PermissionDenied, "nodes must join through the Raft port")
		}
		return route(ctx, r, req, node.Join)
	})
}

// Member implements [wire.Backend].
func (c *Caller) Member(ctx context.Context, id string) (name string, err error) {
	return serve(ctx, c, cmdMember, target{}, func(ctx context.Context, r *request) (string, error) {
		if err := wire.ValidateNodeID(id); err != nil {
			return "", err
		}
		return route(ctx, r, id, node.Member)
	})
}

// Remove implements [wire.Backend].
func (c *Caller) Remove(ctx context.Context, req wire.RemoveRequest) error {
	_, err := serve(ctx, c, cmdRemove, target{}, func(ctx context.Context, r *request) (struct{}, error) {
		r.details = []any{"member", req.ID, "force", req.Force}
		req.Audited = r.account != nil
		if err := req.Validate(); err != nil {
			return struct{}{}, err
		}
		return struct{}{}, r.route(ctx, func(ctx context.Context, n node) error { return n.Remove(ctx, req) })
	})
	return err
}

// TransferLeadership implements [wire.Backend].
func (c *Caller) TransferLeadership(ctx context.Context, id string) (leader string, err error) {
	return serve(ctx, c, cmdTransfer, target{}, func(ctx context.Context, r *request) (string, error) {
		r.details = []any{"to", id}
		if id != "" {
			if err := wire.ValidateNodeID(id); err != nil {
				return "", err
			}
		}
		leader, err := route(ctx, r, id, node.TransferLeadership)
		if err == nil {
			r.details = []any{"to", leader}
		}
		return leader, err
	})
}

// Save implements [wire.Backend]. Once it has written a byte, it does not try another node.
func (c *Caller) Save(ctx context.Context, req sema.SaveRequest, to io.Writer) error {
	return c.serveStream(ctx, cmdSave, target{}, func(ctx context.Context, r *request) error {
		return r.route(ctx, func(ctx context.Context, n node) error { return n.Save(ctx, req, contextWriter{ctx, to}) })
	})
}

// contextWriter fails once its context is done.
type contextWriter struct {
	ctx context.Context
	to  io.Writer
}

func (w contextWriter) Write(p []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, apierror.FromContext(w.ctx)
	}
	return w.to.Write(p)
}
