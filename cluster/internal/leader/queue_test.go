package leader

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/wire"
)

var (
	acquireCommand = fsm.Command{Kind: fsm.Acquire, Name: "a"}
	renewCommand   = fsm.Command{Kind: fsm.Touch, Name: "a", Token: 1}
)

func mustPush(t *testing.T, l *Leader, n int, commands ...fsm.Command) {
	t.Helper()
	for range n {
		if err := l.push(newProposal(commands...)); err != nil {
			t.Fatal(err)
		}
	}
}

func countKind(e *entry, kind fsm.Kind) (n int) {
	for _, p := range e.batch {
		if p.last().Kind == kind {
			n += len(p.commands)
		}
	}
	return n
}

func TestHoldersPassAFullQueueOfAcquires(t *testing.T) {
	swap := func(action fsm.SwapAction, token uint64) fsm.Command {
		return fsm.Command{Kind: fsm.Swap, Swap: &fsm.SwapArgs{Steps: []fsm.SwapStep{{Name: "a", Action: action, Token: token}}}}
	}
	l := testLeader(4 * maxEntryCommands)
	mustPush(t, l, 4*maxEntryCommands, acquireCommand)
	for _, c := range []fsm.Command{acquireCommand, swap(fsm.SwapGrant, 0)} {
		if err := l.push(newProposal(c)); !errors.Is(err, sema.ErrOverloaded) {
			t.Errorf("a request of kind %d for a lock: got %v, want ErrOverloaded", c.Kind, err)
		}
	}
	undo := fsm.Command{Kind: fsm.Release, Name: "a", Attempt: sema.Attempt{Client: sema.ClientID{1}, Seq: 1}}
	for _, c := range []fsm.Command{renewCommand, {Kind: fsm.Release, Name: "a", Token: 1}, undo, swap(fsm.SwapSetTTL, 1), swap(fsm.SwapEnd, 1)} {
		mustPush(t, l, 1, c)
	}
	if e := l.nextEntry(); countKind(e, fsm.Touch) != 1 || countKind(e, fsm.Release) != 2 || countKind(e, fsm.Swap) != 2 {
		t.Errorf("the next entry has %d acquires, want all five commands of holders before them", countKind(e, fsm.Acquire))
	}
}

func TestAcquiresGetAQuarterOfTheLog(t *testing.T) {
	const entries = 40
	for _, size := range []int{1, MaxProposalCommands} {
		l := testLeader(MaxQueued)
		renewals := make([]fsm.Command, size)
		for i := range renewals {
			renewals[i] = renewCommand
		}
		mustPush(t, l, entries*maxEntryCommands/size, renewals...)
		mustPush(t, l, entries*maxEntryCommands, acquireCommand)
		acquires := 0
		all := 0
		for range entries {
			e := l.nextEntry()
			acquires += countKind(e, fsm.Acquire)
			all += countKind(e, fsm.Acquire) + countKind(e, fsm.Touch)
		}
		if share := 100 * acquires / all; share < 23 || share > 25 {
			t.Errorf("with %d renewals per proposal, acquires got %d%% of the log, want a quarter", size, share)
		}
	}
}

func TestUndoStaysBehindItsAcquire(t *testing.T) {
	l := testLeader(8)
	attempt := sema.Attempt{Client: sema.ClientID{1}, Seq: 1}
	mustPush(t, l, 1, fsm.Command{Kind: fsm.Acquire, Name: "a", Attempt: attempt})
	mustPush(t, l, 1, fsm.Command{Kind: fsm.Release, Name: "a", Attempt: attempt})
	if e := l.nextEntry(); len(e.batch) != 2 || e.batch[0].last().Kind != fsm.Acquire {
		t.Error("the release overtook the acquire of its attempt")
	}
}

type ignoreAnswer struct{}

func (ignoreAnswer) Answered() {}

// A backlog ends in a definite rejection while the caller is still waiting. A stall without a backlog rejects nothing.
func TestAcquireIsRejectedAfterHalfOfItsTimeInABacklog(t *testing.T) {
	for _, test := range []struct {
		name     string
		command  fsm.Command
		ahead    int
		delay    time.Duration
		rejected bool
	}{
		{"late acquire", acquireCommand, maxEntryCommands, 1100 * time.Millisecond, true},
		{"timely acquire", acquireCommand, maxEntryCommands, 900 * time.Millisecond, false},
		{"no backlog", acquireCommand, 1, 1100 * time.Millisecond, false},
		{"renewal", renewCommand, maxEntryCommands, 1100 * time.Millisecond, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := testLeader(MaxQueued)
			mustPush(t, l, test.ahead, test.command)
			call := &wire.Started{Deadline: time.Now().Add(2 * time.Second), By: ignoreAnswer{}}
			r := new(request)
			r.init(l, call, &admission{command: test.command})
			r.submit()
			time.Sleep(test.delay)
			proposed := len(l.nextEntry().batch) + len(l.nextEntry().batch) - test.ahead
			if errors.Is(call.Err, sema.ErrOverloaded) != test.rejected || (proposed == 0) != test.rejected {
				t.Errorf("%s: error %v, proposed %d times", test.name, call.Err, proposed)
			}
		})
	}
}
