package client

import (
	"context"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// Revoke asks the holder of the lock with the given token to stop, and returns the lock. The holder is
// notified at its next renewal, and the cluster rejects its renewals once grace has passed. Revoke never
// shortens a lease: the lock lasts until its holder releases it or the TTL of its last renewal has
// passed. Use [Client.AwaitEnd] to wait for that. Any name of a multi-lock revokes all of them.
//
// This is an administrative operation. It is safe to repeat, and a repetition can shorten the grace
// period but not extend it.
//
// Revoke returns [sema.ErrNotFound] if the semaphore is free, [sema.ErrNotHeld] if it is held with a
// different token, and [sema.ErrUpgrading] until all nodes support revocation. If a response was lost and
// the lock has ended since, Revoke succeeds, and the returned Info has only the name, the token and the
// reason for the cutoff.
func (c *Client) Revoke(ctx context.Context, name string, token uint64, grace time.Duration) (sema.Info, error) {
	req := wire.RevokeRequest{Name: name, Token: token, Grace: grace}
	if err := req.Validate(); err != nil {
		return sema.Info{}, err
	}
	return c.caller.Revoke(ctx, req)
}

// AwaitEnd waits until the lock with the given token has been released or reclaimed. Other clients may
// hold the semaphore by then, and a released lock may remain for its minimum hold time. An expired lock
// has not ended while its holder can still renew it.
//
// If notify is not nil, AwaitEnd calls it with the state of the lock at the start and then about once per
// second, on the calling goroutine. It returns the same errors as [Client.Get], except [sema.ErrNotFound].
func (c *Client) AwaitEnd(ctx context.Context, name string, token uint64, notify func(sema.Info)) error {
	req := sema.GetRequest{Name: name, Token: token}
	if err := validateToken(req, token); err != nil {
		return err
	}
	return c.await(ctx, name, func() (ended bool, wait time.Duration, err error) {
		got, err := c.caller.Get(ctx, req)
		if err != nil {
			return false, 0, err
		}
		if got.Info.Token != token || got.Info.Sharing().Finished {
			return true, 0, nil
		}
		if notify != nil {
			c.setStatus(&got.Info)
			notify(got.Info)
		}
		return false, minPoll, nil
	})
}
