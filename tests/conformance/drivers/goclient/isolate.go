//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// isolateClient runs its blocks with [sema.Isolate].
type isolateClient struct{ goClient }

// Run implements [protocol.Client]. Isolate has no wait limit, so the driver cancels a wait: after the limit or, for a
// single try, as soon as Isolate reports a queue position.
func (c isolateClient) Run(ctx context.Context, a *protocol.Acquisition) protocol.Event {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	opts := sema.IsolateOptions{
		Timeout: a.TTL.Duration(),
		Permits: a.Permits,
		AtLeast: a.AtLeast.Duration(),
		AtMost:  a.AtMost.Duration(),
		Also:    also(a.Command),
	}
	inTime := func() bool { return true }
	switch {
	case a.Wait == nil:
	case *a.Wait == 0:
		opts.Notify = cancelOn("queue position", cancel, sema.ErrHeld)
	default:
		inTime = time.AfterFunc(a.Wait.Duration(), func() { cancel(sema.ErrHeld) }).Stop
	}

	var b block
	_, err := sema.Isolate(ctx, c.client, a.Name, a.Owner, func(ctx context.Context, hold sema.Info) (none struct{}, err error) {
		if !inTime() {
			return none, sema.ErrHeld
		}
		if a.Block == protocol.BlockReentering {
			if err := c.isolateAgain(ctx, a.Command); err != nil {
				return none, err
			}
		}
		b.run(ctx, hold.Token, a)
		return none, nil // even after a loss, so that Isolate has to report it
	}, opts)

	ended := b.ended(err)
	if ended.Outcome == protocol.Canceled && errors.Is(context.Cause(ctx), sema.ErrHeld) {
		ended.Outcome = protocol.Busy
	}
	return ended
}

// isolateAgain waits for a lock under itself, and gives up when Isolate reports the deadlock.
func (c isolateClient) isolateAgain(ctx context.Context, cmd protocol.Command) error {
	errDeadlock := errors.New("deadlock")
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ran, err := sema.Isolate(ctx, c.client, cmd.Name, cmd.Owner, func(context.Context, sema.Info) (bool, error) { return true, nil },
		sema.IsolateOptions{Notify: cancelOn("deadlock", cancel, errDeadlock)})
	if ran || context.Cause(ctx) != errDeadlock {
		return fmt.Errorf("the nested acquire reported no deadlock: its error is %v", err)
	}
	return nil
}

// cancelOn returns a Notify function that cancels a context when a message contains the text.
func cancelOn(text string, cancel context.CancelCauseFunc, cause error) func(string) {
	return func(message string) {
		if strings.Contains(message, text) {
			cancel(cause)
		}
	}
}
