package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/transport"
)

// Wait implements [transport.Backend]. A place in line begins with a log entry, and also ends with one.
func (b backend) Wait(ctx context.Context, req transport.AcquireRequest, told func(sema.Place)) (sema.Info, error) {
	if err := req.ValidateWait(); err != nil {
		return sema.Info{}, err
	}
	l, err := b.leading()
	if err != nil {
		return sema.Info{}, err
	}
	c := acquireCommand(&req, true)
	l.endOverdueAtLimit(ctx, c.Account)
	full, err := l.admit(&c, req.Retry)
	if err != nil {
		return sema.Info{}, err
	}
	info, err := l.waitFor(ctx, c, req.Positions && told != nil, req.Forwarder, func(ctx context.Context, call *waitCall, r fsm.Result) (sema.Info, error) {
		if told != nil && !req.Retry { // a new ticket is the last in line
			l.waiters.setPosition(call, r.Info.Waiting)
			told(sema.Place{Position: r.Info.Waiting, Holder: r.Info})
		}
		return l.waitInLine(ctx, call, told)
	})
	switch {
	case err != nil || info.Status == sema.Acquired:
		return info, err
	case full != nil:
		return sema.Info{}, l.refuseFull(full)
	case info.Status == sema.OwnedBySomeoneElse: // an earlier copy was refused because memory was full, and that has decided the attempt
		return sema.Info{}, sema.ErrAttemptFinished
	}
	return info, nil
}

// waitFor proposes the acquire of a waiting call. If the attempt is queued, waitFor calls inLine to wait for the grant.
func (l *leader) waitFor(ctx context.Context, c fsm.Command, positions bool, forwarder string,
	inLine func(context.Context, *waitCall, fsm.Result) (sema.Info, error)) (info sema.Info, err error) {

	call, err := l.waiters.add(c.Name, c.Attempt, positions, forwarder)
	if err != nil {
		return sema.Info{}, err
	}
	returned := false // stays false if inLine panics
	defer func() {
		switch {
		case returned && errors.Is(err, sema.ErrInvalid):
			l.waiters.forget(call)
		case returned && err == nil:
			if err = l.waiters.finish(call); err != nil {
				info = sema.Info{}
			}
		default:
			l.waiters.leave(call, errors.Is(err, sema.ErrAttemptFinished) || errors.Is(ctx.Err(), context.DeadlineExceeded))
		}
	}()
	r, err := l.submitWith(ctx, c, func(r fsm.Result, err error) { l.waiters.acquireDecided(call.id, r, err) })
	if info = r.Info; err == nil && r.Ticket != 0 {
		info, err = inLine(ctx, call, r)
	}
	returned = true
	return info, err
}

// waitInLine waits for the grant, for a call that has its place in line.
func (l *leader) waitInLine(ctx context.Context, call *waitCall, told func(sema.Place)) (info sema.Info, err error) {
	if span := l.node.tracer.spanOf(ctx); span != nil {
		inLine := l.node.tracer.childSpan(span, "wait in line")
		defer func() { transport.EndSpan(inLine, err) }()
	}
	for {
		select {
		case a := <-call.answer:
			return a.info, a.err
		case place := <-call.places:
			told(place)
		case <-ctx.Done():
			return sema.Info{}, &sema.OutcomeUnknownError{Cause: context.Cause(ctx)}
		case <-l.ended:
			return sema.Info{}, &sema.OutcomeUnknownError{Cause: l.node.notLeader()}
		}
	}
}

// undo implements [proposeUndo].
func (l *leader) undo(c fsm.Command, then func(fsm.Result, error)) bool {
	p := newProposal(c)
	p.onAnswer = then
	return l.enqueue(p) == nil
}

const (
	// linePage is how many places of a line are read at a time.
	linePage = 1024
	// placesPeriod is how often waiters are told their places.
	placesPeriod = time.Second
)

// watchLines cancels the tickets and revokes the undelivered grants of disconnected waiters, and reports queue positions
// to the others. It runs until leadership ends.
func (l *leader) watchLines() {
	ticker := time.NewTicker(clockTick)
	defer ticker.Stop()
	lastTold := time.Now()
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-ticker.C:
		}
		l.node.overload.endIfOver(l.node)
		now := time.Now()
		if l.clock.mayExpire() {
			l.waiters.disconnectSilent()
			l.waiters.undoDeparted(now, l.undo)
			l.waiters.undoUnclaimed(now, l.node.machine, l.undo)
		}
		if now.Sub(lastTold) >= placesPeriod {
			lastTold = now
			for name, watching := range l.waiters.copyWatchedLines() {
				l.tellPlaces(name, watching)
			}
		}
	}
}

// tellPlaces tells callers their places in one line, if they want to know. It stops reading the line when it has
// found them all.
func (l *leader) tellPlaces(name string, watching int) {
	var after fsm.Place
	for more := true; more && watching > 0 && l.ctx.Err() == nil; {
		page := make([]fsm.Place, 0, linePage)
		var holder sema.Info
		holder, after, more = l.node.machine.Line(name, after, linePage, func(p fsm.Place) { page = append(page, p) })
		watching -= l.waiters.tellPlaces(holder, page)
	}
}
