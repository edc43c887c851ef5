package simsql

import (
	"context"
	"os"
	"sync"
	"time"
)

// A deadline is the read deadline of a [net.Conn], in the form of a context.
type deadline struct {
	parent context.Context

	mu     sync.Mutex
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer // nil unless a future deadline was set
}

func newDeadline(parent context.Context) *deadline {
	d := &deadline{parent: parent}
	d.ctx, d.cancel = context.WithCancelCause(parent)
	return d
}

// context returns a context that ends with the parent, or with [os.ErrDeadlineExceeded].
func (d *deadline) context() context.Context {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.ctx
}

// set changes the deadline. The zero time removes it.
func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	timerFired := d.timer != nil && !d.timer.Stop()
	d.timer = nil
	if timerFired || d.ctx.Err() != nil {
		d.ctx, d.cancel = context.WithCancelCause(d.parent)
	}
	cancel := d.cancel
	switch {
	case t.IsZero():
	case time.Until(t) <= 0:
		cancel(os.ErrDeadlineExceeded)
	default:
		d.timer = time.AfterFunc(time.Until(t), func() { cancel(os.ErrDeadlineExceeded) })
	}
}
