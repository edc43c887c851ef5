package caller

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// maxWatchSilence is how long a synced watch waits for a message from a node that sends keepalives. The probes of the
// connection are not enough, because an HTTP proxy may forward them to other nodes.
const maxWatchSilence = wire.KeepaliveInterval + retry.MaxResponseTime

// errWatchSilent cancels a watch stream whose next message is overdue.
var errWatchSilent = errors.New("the watch stream is silent")

// Watch passes the state of the names that match req to yield, and then each change. It prefers followers. If a node
// fails, it yields a Restart and continues on another. It returns nil if yield returns false.
func (c *Caller) Watch(ctx context.Context, req wire.WatchRequest, yield func(sema.Change) bool) error {
	w := watch{Caller: c, req: req, yield: yield}
	return w.run(ctx)
}

// WatchOnce is like Watch, but makes a single try at the node that gets the other calls, normally the leader. A failure
// does not make those calls avoid the node. Until the node has sent the full state, each response must arrive within limit.
func (c *Caller) WatchOnce(ctx context.Context, req wire.WatchRequest, limit time.Duration, yield func(sema.Change) bool) error {
	n, _, err := c.nodes.pick(nil)
	if err != nil {
		return err
	}
	w := watch{Caller: c, req: req, yield: yield}
	_, _, err = w.watchNode(ctx, n, limit)
	return err
}

// watch is the state of one call of [Caller.Watch] or [Caller.WatchOnce].
type watch struct {
	*Caller
	req      wire.WatchRequest
	yield    func(sema.Change) bool
	accepted bool // a node has sent the full state, or has failed only because it is out of date
	yielded  bool // state was yielded since the last Restart
	stopped  bool // the consumer has left the loop
}

// run watches one node after another. It returns nil if the consumer leaves the loop.
func (w *watch) run(ctx context.Context) error {
	if err := w.req.Validate(); err != nil {
		return err
	}
	t := w.newRetryState(readCall)
	for {
		if ctx.Err() != nil {
			return t.finalError(apierror.FromContext(ctx))
		}
		n, newRound, err := t.next(w.nodes.pickFollower)
		if err != nil {
			return t.finalError(err)
		}
		if newRound {
			t.tried = nil
		}
		began := time.Now()
		var synced bool
		_, sent, err := t.tryEndpoint(ctx, n, func(ctx context.Context, conn *node, _ bool) (_ string, sent bool, err error) {
			synced, sent, err = w.watchNode(ctx, conn, t.timeLimit(ctx, conn, began))
			return "", sent, err
		})
		switch {
		case w.stopped:
			return nil
		case synced && expired(ctx):
			<-ctx.Done()
			return apierror.FromContext(ctx)
		case synced:
			// Treat any error as retryable. If it applies to all nodes, the next one returns it too.
			err = status.Errorf(codes.Unavailable, "the watch stream ended: %v", err)
			pause := t.backoff
			t = w.newRetryState(readCall)
			if time.Since(began) < w.backoffMax { // keep backing off, or a flapping node would send its full state in a tight loop
				t.backoff = pause
			}
		case errors.Is(err, sema.ErrNotLeader):
			w.accepted = true // the retries in an outage may exceed a rate limit
		case errors.Is(err, sema.ErrFull): // other nodes may have capacity
			err = status.Error(codes.Unavailable, err.Error())
		}
		again, err := t.handleFailure(ctx, n, err, sent)
		if limit, ok := errors.AsType[*sema.LimitError](err); ok && w.accepted && limit.RetryAfter > 0 {
			t.backoff.AtLeast(limit.RetryAfter) // the watches of a failed node all reconnect at the same time
		} else if err != nil {
			return err
		}
		if err := t.finalRejection(); err != nil {
			return err
		}
		if w.yielded && ctx.Err() == nil && !w.emit(sema.Change{Restart: true}) {
			return nil
		}
		if !again {
			t.backOff(ctx)
		}
	}
}

// emit yields a change and reports whether the consumer wants more.
func (w *watch) emit(change sema.Change) bool {
	w.yielded = !change.Restart || len(change.Semaphores) > 0 || change.Synced
	w.stopped = !w.yield(change)
	return !w.stopped
}

// watchNode watches one node until an error occurs. synced reports whether the node sent its full
// state. Until it has, each response must arrive within limit. After that, only a node that sends
// keepalives has a time limit. The time that the consumer takes does not count.
func (w *watch) watchNode(ctx context.Context, n *node, limit time.Duration) (synced, sent bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx) // gRPC requires canceling a stream that is not read to its end
	defer cancel(nil)
	ctx, left := rpcclient.WatchSent(ctx)
	if n.conn == nil { // an in-process node has no connection for Close to break
		defer context.AfterFunc(w.life, func() { cancel(sema.ErrClosed) })()
	}
	silence := time.AfterFunc(limit, func() { cancel(errWatchSilent) })
	defer silence.Stop()
	failed := func(err error) (bool, bool, error) {
		if errors.Is(context.Cause(ctx), errWatchSilent) {
			err = status.Errorf(codes.DeadlineExceeded, "no response within %v", limit)
		}
		return synced, left.Maybe() || n.conn == nil, wire.ErrorFromStatus(err)
	}
	stream, err := n.client.Watch(ctx, &semav1.WatchRequest{Prefix: w.req.Prefix})
	if err != nil {
		return failed(err)
	}
	expectsKeepalives := false
	for {
		m, err := stream.Recv()
		if err != nil {
			return failed(err)
		}
		silence.Stop()
		w.first.settle()
		if !synced && m.GetSynced() {
			synced = true
			w.accepted = true
			w.nodes.markHealthy(n)
			expectsKeepalives = announcesKeepalives(stream)
			limit = maxWatchSilence
		}
		if !isKeepalive(m) && !w.emit(wire.ChangeFromWire(m)) {
			return synced, true, nil
		}
		if !synced || expectsKeepalives {
			silence.Reset(limit)
		}
	}
}

// announcesKeepalives reports whether the node sends keepalives on stream. An in-process node does not, and a proxy
// may remove the request for them.
func announcesKeepalives(stream grpc.ClientStream) bool {
	header, err := stream.Header()
	return err == nil && len(header.Get(wire.KeepaliveKey)) > 0
}

// isKeepalive reports whether m is empty.
func isKeepalive(m *semav1.WatchResponse) bool {
	hasLocks := len(m.GetSemaphores()) > 0 || len(m.GetEnded()) > 0
	return !hasLocks && !m.GetRestart() && !m.GetSynced()
}
