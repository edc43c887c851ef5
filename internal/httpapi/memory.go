package httpapi

import (
	"context"

	"github.com/semanode/sema/internal/wire"
)

// The resident memory that a node needs in addition to that of one request.
const (
	batchedCallBytes = 18 << 10 // for each call of a batch, which has a goroutine
	secondTryBytes   = 8 << 10  // for each renewal, whose second try has another one; see [api.renew]
)

// reserve reserves the memory for all tries of a request, and for the pauses between them, if the backend has a limit.
// See [wire.Reserver].
func reserve(ctx context.Context, backend Backend, priority wire.Priority,
	extraBytes uint64) (_ context.Context, release func(), err error) {

	if reserver, ok := backend.(wire.Reserver); ok {
		return reserver.Reserve(ctx, priority, extraBytes)
	}
	return ctx, func() {}, nil
}

// readPriority returns the priority of a read. A node serves a stale one even if its memory is used up, because clients
// probe it that way.
func readPriority(stale bool) wire.Priority {
	if stale {
		return wire.PriorityImmediate
	}
	return wire.PriorityOrdinary
}
