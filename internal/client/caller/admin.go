package caller

import (
	"context"
	"errors"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// CountHolds counts one page of the locks that match req.
func (c *Caller) CountHolds(ctx context.Context, req wire.HoldsRequest) (wire.HoldsPage, error) {
	m := &semav1.CountHoldsRequest{Prefix: req.Prefix, After: req.After, UpTo: req.UpTo}
	resp, _, err := callService(ctx, c, readCall, m, rpcclient.Services.CountHolds)
	return wire.HoldsPage{Holds: resp.GetHolds(), Next: resp.GetNext(), More: resp.GetMore(), UpTo: resp.GetUpTo()}, err
}

// EndHolds ends one page of the locks that match req. The result is Unsure if an earlier try may have been applied, even
// with an error.
func (c *Caller) EndHolds(ctx context.Context, req wire.HoldsRequest) (wire.HoldsPage, error) {
	m := &semav1.EndHoldsRequest{Prefix: req.Prefix, After: req.After, UpTo: req.UpTo}
	resp, maybeApplied, err := callService(ctx, c, writeCall, m, rpcclient.Services.EndHolds)
	unsure := maybeApplied || resp.GetPerhapsMoreEnded()
	return wire.HoldsPage{Holds: resp.GetEnded(), Next: resp.GetNext(), More: resp.GetMore(), UpTo: req.UpTo, Unsure: unsure}, err
}

// FindMember returns the member name of the node with the given ID.
func (c *Caller) FindMember(ctx context.Context, id string) (name string, err error) {
	resp, _, err := unary(ctx, c, readCall, &semav1.FindMemberRequest{Id: id}, semav1.SemaClient.FindMember)
	return resp.GetMember(), err
}

// Remove removes a member. It treats "not found" as success if an earlier try may have been applied, because that try
// has most likely removed it.
func (c *Caller) Remove(ctx context.Context, req wire.RemoveRequest) error {
	m := &semav1.RemoveRequest{Id: req.ID, Force: req.Force, Member: req.Member}
	_, maybeApplied, err := unary(ctx, c, writeCall, m, semav1.SemaClient.Remove)
	if maybeApplied && errors.Is(err, sema.ErrNotFound) {
		return nil
	}
	return err
}

// TransferLeadership transfers leadership to the node with the given ID, or to any other node if id is empty. It returns
// the new leader's ID.
func (c *Caller) TransferLeadership(ctx context.Context, id string) (leader string, err error) {
	resp, _, err := unary(ctx, c, writeCall, &semav1.TransferLeadershipRequest{Id: id}, semav1.SemaClient.TransferLeadership)
	return resp.GetId(), err
}
