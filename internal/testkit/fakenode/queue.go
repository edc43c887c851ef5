package fakenode

import (
	"cmp"
	"context"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/core/lease/autorenew"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/wire"
)

// Wait is a waiting acquire, as an [Intercept] and Requests see it. apply either grants the lock or
// queues the request. The call blocks only after the Intercept has returned.
type Wait struct{ wire.AcquireRequest }

// waiter is a queued attempt. It exists until the attempt is granted or released, even while no call is
// waiting for it.
type waiter struct {
	renewed *autorenew.Mark
	granted chan sema.Info  // capacity 1
	moved   chan sema.Place // holds the latest position; nil unless positions were requested
	changed chan struct{}   // capacity 1; signals that the next deadline may be earlier
}

// Line returns the owners of the waiters for name, in queue order.
func (n *Node) Line(name string) (owners []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	d, _ := n.state().Describe(name, fsm.Wanted{Line: fsm.MaxWaiting})
	for _, t := range d.Line {
		owners = append(owners, t.Owner)
	}
	return owners
}

// Wait implements [wire.Backend]. If ctx is done first, the waiter stays queued until its attempt
// is released.
func (n *Node) Wait(ctx context.Context, req wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	var info sema.Info
	var w *waiter
	var place sema.Place
	err := n.serve(ctx, Wait{req}, func() error {
		c := acquireCommand(req)
		c.Wait = true
		r := n.command(c)
		info = r.Info
		if r.Err != nil || r.Ticket == 0 {
			n.trackRenewal(r, autorenew.FromContext(ctx))
			return r.Err
		}
		by := attemptKey(req.Attempt)
		w = n.waiters[by]
		if w == nil || !req.Retry {
			place = sema.Place{Position: r.Info.Waiting, Holder: r.Info}
		}
		if w == nil {
			w = &waiter{renewed: autorenew.FromContext(ctx), granted: make(chan sema.Info, 1), changed: make(chan struct{}, 1)}
			if req.Positions {
				w.moved = make(chan sema.Place, 1)
			}
			n.waiters[by] = w
		}
		n.expire(n.queueOf(req))
		if len(w.granted) > 0 {
			place = sema.Place{} // granted without waiting
		}
		return nil
	})
	if err != nil || w == nil {
		return info, err
	}
	if onPosition != nil && place.Position != 0 {
		onPosition(place)
	}
	for {
		select {
		case info := <-w.granted:
			return info, nil
		case <-w.changed:
		case <-n.expireBlockers(req):
		case place := <-w.moved:
			if onPosition != nil {
				onPosition(place)
			}
		case <-ctx.Done():
			return sema.Info{}, &sema.OutcomeUnknownError{Cause: apierror.FromContext(ctx)}
		}
	}
}

// queueOf returns the name in whose queue req waits, which for a multi-lock need not be its first name.
// n.mu must be held.
func (n *Node) queueOf(req wire.AcquireRequest) string {
	return cmp.Or(n.machine.QueueOf(attemptKey(req.Attempt)), req.Name)
}

func attemptKey(a sema.Attempt) sema.Attempt { return sema.Attempt{Client: a.Client, Seq: a.Seq} }

// notifyGranted delivers a grant to its waiter. n.mu must be held.
func (n *Node) notifyGranted(g *fsm.Grant) {
	w := n.waiters[attemptKey(g.Attempt)]
	if w == nil {
		return
	}
	delete(n.waiters, attemptKey(g.Attempt))
	if w.renewed != nil {
		n.renewed[g.Info.Token] = autorenew.Marks{w.renewed}
	}
	w.granted <- g.Info
}

// notifyWaiters wakes all waiters for name, and sends new positions to those that requested them. n.mu
// must be held.
func (n *Node) notifyWaiters(name string) {
	if len(n.waiters) == 0 {
		return
	}
	holder := n.machine.Look(name).Info
	n.machine.Line(name, fsm.Place{}, fsm.MaxWaiting, func(p fsm.Place) {
		w := n.waiters[attemptKey(p.Attempt)]
		if w == nil {
			return
		}
		wakeup.Signal(w.changed)
		if w.moved == nil {
			return
		}
		select {
		case <-w.moved: // discard the outdated position
		default:
		}
		w.moved <- sema.Place{Position: p.Position, Holder: holder}
	})
}
