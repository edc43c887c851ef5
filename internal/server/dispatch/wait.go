package dispatch

import (
	"context"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// wait runs a blocking Wait. It ends when the node stops, so that the client can resume on another
// node, and when the caller loses its permission, so that it is not granted the lock afterwards.
func (r *request) wait(ctx context.Context, call *wire.Call, onPosition func(sema.Place)) error {
	c := r.caller
	d := r.caller.d
	bytes := uint64(WaitBytes)
	if c.origin.Exclusive {
		bytes = ExclusiveWaitBytes
	}
	bytes += namesBytes(call.Terms) + underBytes(call.Under)
	if err := d.reserveWait(call, bytes, false); err != nil {
		return err
	}
	defer d.cfg.Waits.release(bytes)
	ctx, cancel := untilDeadline(ctx)
	defer cancel()
	defer context.AfterFunc(d.stopping, cancel)()
	if r.auth != nil {
		// The wait must end as canceled, not as denied, because the waiter may still be queued.
		allowed, stop := r.whileAllowed(context.Background(), target{name: call.Name, terms: call.Terms})
		defer func() { _ = stop() }()
		defer context.AfterFunc(allowed, cancel)()
	}
	report := func(p sema.Place) {
		if onPosition != nil {
			c.redactPlace(&p)
			onPosition(p)
		}
	}
	return r.route(ctx, func(ctx context.Context, n node) error { return n.Do(ctx, call, report) })
}

// deadlineSlack is how long before its deadline a caller may disconnect and still count as having
// timed out.
const deadlineSlack = 100 * time.Millisecond

// untilDeadline returns a context that ends with ctx. A caller that times out also disconnects, and the
// node may notice either first. In both cases this context ends with DeadlineExceeded, which signals to
// the leader that the waiter will not resume.
func untilDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	call, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	stop := context.AfterFunc(ctx, func() {
		if time.Until(deadline) > deadlineSlack {
			cancel()
		}
	})
	return call, func() { stop(); cancel() }
}
