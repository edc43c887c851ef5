package waiters

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/wire"
)

// proposals fakes the proposal queue and the log. The test decides when and how a proposal completes.
type proposals struct {
	full     bool
	commands []fsm.Command
	then     []func(fsm.Result, error)
}

func (p *proposals) propose(c fsm.Command, then func(fsm.Result, error)) bool {
	if p.full {
		return false
	}
	p.commands = append(p.commands, c)
	p.then = append(p.then, then)
	return true
}

// resolve completes the only proposal, which must be of the given kind.
func (p *proposals) resolve(t *testing.T, kind fsm.Kind, r fsm.Result, err error) {
	t.Helper()
	if len(p.commands) != 1 || p.commands[0].Kind != kind {
		t.Fatalf("proposed: %+v, want one of kind %d", p.commands, kind)
	}
	then := p.then[0]
	p.commands = nil
	p.then = nil
	then(r, err)
}

var (
	someAttempt   = sema.Attempt{Client: sema.ClientID{1}, Seq: 1}
	expiredLinger = -time.Hour // negative, so that the linger period is over at once
)

// addCall registers a blocking call for someAttempt whose acquire is already in an entry.
func addCall(t *testing.T, ws *Registry, forwarder string) *Call {
	t.Helper()
	s := &wire.Started{By: ignoreAnswer{}}
	s.Attempt = someAttempt
	s.Forwarder = forwarder
	call := new(Call)
	call.Init(s, true)
	if !ws.Register("a", call) {
		t.Fatal(call.started.Err)
	}
	return call
}

// addQueued adds a call that has a ticket.
func addQueued(t *testing.T, ws *Registry) *Call {
	t.Helper()
	call := addCall(t, ws, "")
	ws.AcquireDecided(call, &fsm.Result{Ticket: 7}, nil, nil)
	return call
}

func soon() time.Time { return time.Now().Add(time.Minute) }

// An undo is retried if the proposal queue is full or its entry fails.
func TestUndoIsRetriedUntilApplied(t *testing.T) {
	ws := New(Config{Linger: expiredLinger})
	log := new(proposals)
	ws.End(addQueued(t, ws), context.Canceled, false)
	log.full = true
	ws.UndoDeparted(soon(), log.propose)
	log.full = false
	for _, failure := range []error{sema.ErrOverloaded, &sema.NotLeaderError{}, errors.New("unexpected failure")} {
		ws.UndoDeparted(soon(), log.propose)
		log.resolve(t, fsm.Cancel, fsm.Result{}, failure)
	}
	ws.UndoDeparted(soon(), log.propose)
	log.resolve(t, fsm.Cancel, fsm.Result{Ticket: 7}, nil)
	if len(ws.byAttempt) != 0 {
		t.Errorf("still tracked: %+v", ws.byAttempt)
	}
}

// If a ticket is granted before its cancellation is applied, the grant is revoked.
func TestGrantBeforeCancelIsRevoked(t *testing.T) {
	ws := New(Config{Linger: expiredLinger})
	log := new(proposals)
	ws.End(addQueued(t, ws), context.Canceled, false)
	ws.UndoDeparted(soon(), log.propose)
	ws.Granted(&fsm.Grant{Attempt: someAttempt, Info: sema.Info{Name: "a", Token: 9}})
	log.resolve(t, fsm.Cancel, fsm.Result{}, nil)
	ws.UndoDeparted(soon(), log.propose)
	if log.commands[0].Token != 9 {
		t.Errorf("proposed %+v", log.commands)
	}
	log.resolve(t, fsm.Cancel, fsm.Result{Ended: 9}, nil)
	if len(ws.byAttempt) != 0 {
		t.Errorf("still tracked: %+v", ws.byAttempt)
	}
}

// If a client resumes before the undo is proposed, nothing is undone. If it resumes later, its new
// acquire is applied after the undo.
func TestReturningClientPreventsUndo(t *testing.T) {
	ws := New(Config{Linger: expiredLinger})
	log := new(proposals)
	ws.End(addQueued(t, ws), context.Canceled, false)
	back := addQueued(t, ws)
	ws.UndoDeparted(soon(), log.propose)
	if len(log.commands) != 0 {
		t.Fatalf("proposed an undo for a connected waiter: %+v", log.commands)
	}
	ws.End(back, context.Canceled, false)
	ws.UndoDeparted(soon(), log.propose) // proposes the undo before the client resumes again
	again := addCall(t, ws, "")
	log.resolve(t, fsm.Cancel, fsm.Result{Ticket: 7}, nil)
	ws.AcquireDecided(again, &fsm.Result{Ticket: 8}, nil, nil)
	ws.UndoDeparted(soon(), log.propose)
	if len(log.commands) != 0 || len(ws.byAttempt) != 1 {
		t.Fatalf("proposed %+v, tracked %+v", log.commands, ws.byAttempt)
	}
	ws.End(again, context.Canceled, false)
	ws.UndoDeparted(soon(), log.propose)
	log.resolve(t, fsm.Cancel, fsm.Result{Ticket: 8}, nil)
}

// A call ends while another acquire of its attempt is pending. The leader must wait for the result
// before it undoes anything.
func TestNothingIsUndoneBeforeItsOutcomeIsKnown(t *testing.T) {
	ws := New(Config{Linger: expiredLinger})
	log := new(proposals)
	superseded := addCall(t, ws, "")
	call := addCall(t, ws, "")
	ws.AcquireDecided(call, &fsm.Result{}, context.DeadlineExceeded, nil)
	for range 3 {
		ws.UndoDeparted(soon(), log.propose)
	}
	if len(log.commands) != 0 || len(ws.byAttempt) != 1 {
		t.Fatalf("proposed %+v, tracked %+v", log.commands, ws.byAttempt)
	}
	ws.AcquireDecided(superseded, &fsm.Result{Info: sema.Info{Status: sema.Acquired, Token: 9}}, nil, nil)
	ws.UndoDeparted(soon(), log.propose)
	log.resolve(t, fsm.Cancel, fsm.Result{Ended: 9}, nil)
}

// If two calls wait with the same attempt, only the later one may return the grant. The grant is
// revoked if that call's client leaves, so no other call may have returned it.
func TestOnlyLatestCallReturnsGrant(t *testing.T) {
	ws := New(Config{Linger: expiredLinger})
	first := addQueued(t, ws)
	ws.Granted(&fsm.Grant{Attempt: someAttempt, Info: sema.Info{Name: "a", Token: 9}})
	second := addCall(t, ws, "")
	if ws.Finish(first) == nil {
		t.Error("the superseded call may return the grant")
	}
	if ws.Finish(second) != nil {
		t.Error("the latest call may not return the grant")
	}
}

// A client with a ticket from an earlier term calls the new leader, is rejected, and crashes. Its
// ticket must be canceled.
func TestTicketFromEarlierTermIsCanceled(t *testing.T) {
	ws := New(Config{Linger: expiredLinger, Grace: time.Hour})
	log := new(proposals)
	call := addCall(t, ws, "")
	ws.AcquireDecided(call, &fsm.Result{}, sema.ErrOverloaded, nil)
	ws.End(call, context.Canceled, false)
	ws.UndoDeparted(soon(), log.propose)
	log.resolve(t, fsm.Cancel, fsm.Result{Ticket: 7}, nil)
}

// After an election, a waiter is granted the lock before it has called the new leader. It then calls
// and crashes. The grant must be revoked.
func TestUnclaimedGrantIsRevokedAfterClientCrash(t *testing.T) {
	ws := New(Config{Linger: expiredLinger, Grace: time.Hour})
	log := new(proposals)
	ws.Granted(&fsm.Grant{Attempt: someAttempt, Info: sema.Info{Name: "a", Token: 9}})
	call := addCall(t, ws, "")
	ws.AcquireDecided(call, &fsm.Result{}, context.Canceled, nil)
	ws.End(call, context.Canceled, false)
	ws.UndoDeparted(soon(), log.propose)
	if log.commands[0].Token != 9 {
		t.Errorf("proposed %+v", log.commands)
	}
	log.resolve(t, fsm.Cancel, fsm.Result{Ended: 9}, nil)
}

// A waiter resumes during the grace period, which then skips its ticket. Its acquire fails only after that period.
func TestTicketFromEarlierTermIsCanceledAfterTheGracePeriod(t *testing.T) {
	ws := New(Config{Linger: expiredLinger})
	log := new(proposals)
	call := addCall(t, ws, "")
	ws.UndoUnclaimed(soon(), fsm.New(), log.propose)
	if ws.isInGrace() {
		t.Fatal("the grace period has not ended")
	}
	ws.End(call, context.Canceled, false)
	ws.AcquireDecided(call, &fsm.Result{}, context.Canceled, nil)
	ws.UndoDeparted(soon(), log.propose)
	log.resolve(t, fsm.Cancel, fsm.Result{Ticket: 7}, nil)
}
