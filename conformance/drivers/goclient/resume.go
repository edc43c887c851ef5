//go:build linux

package main

import (
	"context"
	"errors"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/conformance/protocol"
)

// Detach implements [protocol.Resumer].
func (c goClient) Detach(ctx context.Context, a *protocol.Acquisition) protocol.Event {
	var b block
	lock, err := c.acquire(ctx, a.Command)
	if err != nil {
		return b.ended(err)
	}
	a.Acquired(lock.Token(), protocol.Now())
	return b.ended(lock.Detach(ctx))
}

// Resume implements [protocol.Resumer].
func (c goClient) Resume(ctx context.Context, a *protocol.Acquisition) protocol.Event {
	var b block
	lock, err := c.client.Resume(ctx, a.Name, a.Resume, client.ResumeOptions{})
	if err != nil {
		return b.ended(err)
	}
	b.run(lock.Context(), lock.Token(), a)
	loss := context.Cause(lock.Context())
	return b.ended(errors.Join(loss, lock.Detach(ctx)))
}
