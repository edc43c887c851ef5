package client

import (
	"context"
	"time"

	"github.com/semanode/sema/internal/core/nesting"
)

// lockContext is the context of a lock's lease, as a [nesting.Scope]. Unlike [nesting.With], it does not allocate.
type lockContext struct{ lock *Lock }

func (c lockContext) Deadline() (time.Time, bool) { return c.lock.lease.Context().Deadline() }
func (c lockContext) Done() <-chan struct{}       { return c.lock.lease.Context().Done() }
func (c lockContext) Err() error                  { return c.lock.lease.Context().Err() }

func (c lockContext) Value(key any) any {
	if key == (nesting.Key{}) {
		return c
	}
	return c.lock.lease.Context().Value(key)
}

// Enclosing implements [nesting.Scope].
func (c lockContext) Enclosing() (nesting.Lock, context.Context) {
	info := c.lock.Info()
	return nesting.Lock{Name: info.Name, Token: info.Token, Owner: info.Owner}, c.lock.lease.Context()
}
