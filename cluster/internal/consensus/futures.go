package consensus

import (
	"context"
	"reflect"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/core/apierror"
)

// Await waits until a raft future completes or ctx is canceled. A stopped raft leaves some futures
// incomplete, such as those of committed entries that have not reached the state machine. Await
// therefore returns [raft.ErrRaftShutdown] when [Config.Aborted] is closed.
func (r *Raft) Await(ctx context.Context, f raft.Future) error {
	EndWith(f, r.cfg.Aborted)
	answered := make(chan error, 1)
	go func() { answered <- f.Error() }()
	select {
	case err := <-answered:
		return err
	case <-ctx.Done():
		return apierror.FromContext(ctx)
	case <-r.cfg.Aborted:
		return raft.ErrRaftShutdown
	}
}

// EndWith makes f.Error return [raft.ErrRaftShutdown] if closed is closed before f completes. It must
// be called before f.Error, by the goroutine that owns f. Without it, a goroutine that waits for a
// future that raft abandoned at shutdown would block forever.
//
// This is the only place where Sema uses reflection on raft's internals. Every asynchronous future
// embeds the unexported type deferError, whose Error method also selects on the field ShutdownCh. Raft
// sets that field on only a few futures and has no API for it. If an upgrade changes the field, EndWith
// silently does nothing, and TestEndWithUnblocksAbandonedFutures fails.
func EndWith(f raft.Future, closed chan struct{}) {
	v := reflect.ValueOf(f)
	if v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
		return // an errorFuture, which is already complete
	}
	if field := v.Elem().FieldByName("ShutdownCh"); field.CanSet() && field.IsNil() && field.Type() == reflect.TypeOf(closed) {
		field.Set(reflect.ValueOf(closed))
	}
}
