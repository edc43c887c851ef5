package fakenode

import (
	"context"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/lease/autorenew"
	"github.com/semanode/sema/transport"
)

// Wait is a request to wait in line, as an [Intercept] and Requests see it. apply answers the
// request or takes a ticket. The waiting itself begins after the Intercept.
type Wait struct{ transport.AcquireRequest }

// waiter is an attempt that has a ticket. It stays until it is granted or released, also while no call waits.
type waiter struct {
	renewed *autorenew.Mark
	granted chan sema.Info  // has room for one
	moved   chan sema.Place // has room for the latest place; nil if nobody wants to know
	changed chan struct{}   // signals, with room for one, that a hold may end earlier
}

// Line returns the owners that wait for this name, in order.
func (n *Node) Line(name string) (owners []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	d, _ := n.state().Describe(name, fsm.Wanted{Line: fsm.MaxWaiting})
	for _, t := range d.Line {
		owners = append(owners, t.Owner)
	}
	return owners
}

// Wait implements [transport.Backend]. When the call ends, its ticket stays in line until it is
// released by its attempt.
func (n *Node) Wait(ctx context.Context, req transport.AcquireRequest, told func(sema.Place)) (sema.Info, error) {
	var info sema.Info
	var mine *waiter
	var place sema.Place
	err := n.serve(ctx, Wait{req}, func() error {
		c := acquireCommand(req)
		c.Wait = true
		r := n.command(c)
		if info = r.Info; r.Err != nil || r.Ticket == 0 {
			n.keep(r, autorenew.FromContext(ctx))
			return r.Err
		}
		by := attemptOf(req.Attempt)
		mine = n.waiters[by]
		if mine == nil || !req.Retry {
			place = sema.Place{Position: r.Info.Waiting, Holder: r.Info}
		}
		if mine == nil {
			mine = &waiter{renewed: autorenew.FromContext(ctx), granted: make(chan sema.Info, 1), changed: make(chan struct{}, 1)}
			if req.Positions {
				mine.moved = make(chan sema.Place, 1)
			}
			n.waiters[by] = mine
		}
		if n.expire(req.Name); len(mine.granted) > 0 {
			place = sema.Place{} // it has not waited
		}
		return nil
	})
	if err != nil || mine == nil {
		return info, err
	}
	if told != nil && place.Position != 0 {
		told(place)
	}
	for {
		select {
		case info := <-mine.granted:
			return info, nil
		case <-mine.changed:
		case <-n.nextDeadline(req.Name):
			n.mu.Lock()
			n.expire(req.Name)
			n.mu.Unlock()
		case place := <-mine.moved:
			if told != nil {
				told(place)
			}
		case <-ctx.Done():
			return sema.Info{}, &sema.OutcomeUnknownError{Cause: context.Cause(ctx)}
		}
	}
}

// attemptOf returns what identifies an attempt.
func attemptOf(a sema.Attempt) sema.Attempt { return sema.Attempt{Client: a.Client, Seq: a.Seq} }

// granted tells a waiter that it holds. n.mu is held.
func (n *Node) granted(g *fsm.Grant) {
	w := n.waiters[attemptOf(g.Attempt)]
	if w == nil {
		return
	}
	delete(n.waiters, attemptOf(g.Attempt))
	if w.renewed != nil {
		n.renewed[g.Info.Token] = w.renewed
	}
	w.granted <- g.Info
}

// tellLine tells all who wait for this name that something has changed, and their places to those who asked for that.
// n.mu is held.
func (n *Node) tellLine(name string) {
	if len(n.waiters) == 0 {
		return
	}
	holder := n.machine.Look(name).Info
	n.machine.Line(name, fsm.Place{}, fsm.MaxWaiting, func(p fsm.Place) {
		w := n.waiters[attemptOf(p.Attempt)]
		if w == nil {
			return
		}
		select {
		case w.changed <- struct{}{}:
		default:
		}
		if w.moved == nil {
			return
		}
		select {
		case <-w.moved: // only the latest counts
		default:
		}
		w.moved <- sema.Place{Position: p.Position, Holder: holder}
	})
}
