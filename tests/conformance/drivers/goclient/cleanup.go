//go:build linux

package main

import (
	"context"
	"errors"

	"github.com/semanode/sema/tests/conformance/protocol"
)

var errCleanup = errors.New(protocol.CleanupFailure)

// workAndCleanUp is the work of a term or a shard that has a cleanup. The shard is empty for a term.
func workAndCleanUp(ctx context.Context, shard string, token uint64, a *protocol.Acquisition) error {
	report := func(event protocol.EventType, outcome protocol.Outcome) {
		a.Emit(protocol.Event{Type: event, Name: shard, Token: token, Outcome: outcome, At: protocol.Now()})
	}
	report(protocol.EventAcquired, "")
	<-ctx.Done()
	report(protocol.EventStopping, "")
	<-a.Leave
	if a.Block == protocol.BlockFailing {
		report(protocol.EventEnded, protocol.Failed)
		return errCleanup
	}
	report(protocol.EventEnded, protocol.Canceled)
	return ctx.Err()
}
