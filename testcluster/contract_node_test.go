package testcluster_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/testcluster"
)

// expiringNode is an in-memory node whose locks expire.
type expiringNode struct {
	*fakenode.Node
	early time.Duration // a flaw: how long before the deadline a waiter is served
}

func (n expiringNode) Acquire(ctx context.Context, req wire.AcquireRequest) (sema.Info, error) {
	if ctx.Err() != nil {
		return sema.Info{}, ctx.Err()
	}
	if h := n.Holder(req.Name); h.Token != 0 && !time.Now().Before(h.ExpiresAt) {
		n.End(req.Name)
		h.Status = sema.ForcedReleased
		return h, nil
	}
	return n.Node.Acquire(ctx, req)
}

func (n expiringNode) Touch(ctx context.Context, req wire.TouchRequest) (sema.Info, error) {
	if ctx.Err() != nil {
		return sema.Info{}, ctx.Err()
	}
	return n.Node.Touch(ctx, req)
}

func (n expiringNode) Release(ctx context.Context, req wire.ReleaseRequest) (bool, error) {
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	return n.Node.Release(ctx, req)
}

func (n expiringNode) Get(ctx context.Context, req sema.GetRequest) (sema.GetResult, error) {
	if ctx.Err() != nil {
		return sema.GetResult{}, ctx.Err()
	}
	return n.Node.Get(ctx, req)
}

func (n expiringNode) Wait(ctx context.Context, req wire.AcquireRequest, notify func(sema.Place)) (sema.Info, error) {
	if ctx.Err() != nil {
		return sema.Info{}, ctx.Err()
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	defer func() { cancel(); <-done }()
	go func() { // expires locks while there is a waiter
		defer close(done)
		for {
			h := n.Holder(req.Name)
			select {
			case <-time.After(max(time.Until(h.ExpiresAt)-n.early, time.Millisecond)):
			case <-ctx.Done():
				return
			}
			if now := n.Holder(req.Name); now.Token == h.Token && now.ExpiresAt.Equal(h.ExpiresAt) && h.Token != 0 {
				n.End(req.Name)
			}
		}
	}()
	return n.Node.Wait(ctx, req, notify)
}

// The fake node that this module's other tests use also conforms to the contract.
func TestContractOfASession(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	testcluster.TestService(t, func(t *testing.T, check testcluster.Check) {
		synctest.Test(t, func(t *testing.T) {
			node := expiringNode{Node: new(fakenode.Node)}
			check(t, func() sema.Service { return session.New(node, sema.ClientID{}) })
		})
	})
}

// slowNode applies an acquire immediately, and responds a second later.
type slowNode struct{ expiringNode }

func (n slowNode) Acquire(ctx context.Context, req wire.AcquireRequest) (sema.Info, error) {
	info, err := n.expiringNode.Acquire(ctx, req)
	if err == nil && !wakeup.Sleep(ctx, time.Second) {
		return sema.Info{}, &sema.OutcomeUnknownError{Cause: ctx.Err()}
	}
	return info, err
}

// A resumed acquire renews its lock, so slow responses move UpdatedAt away from CreatedAt.
func TestContextChecksAcceptSlowResponses(t *testing.T) {
	t.Parallel()
	testcluster.TestService(t, func(t *testing.T, check testcluster.Check) {
		if !strings.Contains(t.Name(), "/context/") {
			t.Skip("not a check of contexts")
		}
		synctest.Test(t, func(t *testing.T) {
			node := slowNode{expiringNode{Node: new(fakenode.Node)}}
			check(t, func() sema.Service { return session.New(node, sema.ClientID{}) })
		})
	})
}
