package client

import (
	"context"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/core/lease"
)

// newLocker lets [sema.Isolate] use [Client.Lock].
func (c *Client) newLocker(terms *sema.Terms) session.Locker {
	var opts LockOptions
	if terms != nil {
		opts = LockOptions{Permits: terms.Permits, Weight: terms.Weight, Shared: terms.Shared, AtLeast: terms.AtLeast,
			AtMost: terms.AtMost, Also: slices.Collect(terms.Also.All())}
	}
	opts.ofFork = true
	return func(ctx context.Context, name, owner string, ttl time.Duration, notify func(sema.Place)) (sema.Info, lease.Held, error) {
		opts := opts
		opts.Owner = owner
		opts.TTL = ttl
		opts.Notify = notify
		l, err := c.Lock(ctx, name, opts)
		if err != nil {
			return sema.Info{}, nil, err
		}
		return l.Info(), isolatedLock{l}, nil
	}
}

// isolatedLock is a Lock as a [lease.Held].
type isolatedLock struct{ *Lock }

func (l isolatedLock) Lease() *lease.Lease { return l.lease }
