//go:build linux

package main

import (
	"context"
	"errors"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/tests/conformance/protocol"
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

// UseToken implements [protocol.TokenUser].
func (c goClient) UseToken(cmd protocol.Command) protocol.Event {
	var err error
	held := true
	if cmd.Op == protocol.OpTouchToken {
		_, err = c.client.TouchToken(context.Background(), cmd.Name, cmd.Token)
	} else {
		held, err = c.client.ReleaseToken(context.Background(), cmd.Name, cmd.Token)
	}
	switch {
	case errors.Is(err, sema.ErrNotHeld), errors.Is(err, sema.ErrNotFound):
		return protocol.Event{Outcome: protocol.Lost}
	case err != nil:
		return protocol.Event{Outcome: protocol.Failed, Error: err.Error()}
	case !held:
		return protocol.Event{Outcome: protocol.Lost}
	}
	return protocol.Event{Outcome: protocol.Released}
}
