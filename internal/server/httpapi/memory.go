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

// NoMemoryLimit provides Reserve for a [Backend] that does not limit the memory of its calls.
type NoMemoryLimit struct{}

// Reserve reserves nothing.
func (NoMemoryLimit) Reserve(ctx context.Context, _ wire.Priority, _ uint64) (_ context.Context, release func(), err error) {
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
