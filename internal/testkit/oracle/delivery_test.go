package oracle_test

import (
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// Each journal has one entry per second, so op 2 is granted token 2 at 2 s.
var grantToWaiter = []fsm.Command{logAcquire(1), logWait(2), logRelease(1)}

func afterGrant(commands ...fsm.Command) oracle.Journal {
	return newJournal(slices.Concat(grantToWaiter, commands)...)
}

func TestRejectedCallerHoldsNothing(t *testing.T) {
	wait := func(to float64) oracle.Op { return call("c1", oracle.Wait, 0.5, to) }
	for _, c := range []struct {
		name    string
		op      oracle.Op
		journal oracle.Journal
		want    bool
	}{
		{"granted", waited("c1", 0.5, 2.5, 2), afterGrant(), false},
		{"unknown outcome", unknown(wait(2.5)), afterGrant(), false},
		{"rejected after the grant", withError(wait(2.5), oracle.Other), afterGrant(), true},
		{"rejected before the grant", withError(wait(1.5), oracle.HeldByOther), afterGrant(), true},
		{"rejected before the grant is undone", withError(wait(2.5), oracle.Other), afterGrant(logUndo(2)), true},
		{"rejected after the grant is undone", withError(wait(3.5), oracle.Other), afterGrant(logUndo(2)), false},
	} {
		r := oracle.Check(newHistory(acquired("c2", 0, 0.1, 1), c.op, released("c2", 1, 2, 1)), c.journal, oracle.Limits{})
		if got := slices.Contains(failedVerdicts(r), "rejected holds nothing"); got != c.want {
			t.Errorf("%s: got a violation: %v, want %v\n%v", c.name, got, c.want, r)
		}
	}
}

func TestGrantIsDelivered(t *testing.T) {
	force := fsm.Command{Kind: fsm.ForceRelease, Name: "a", Token: 2}
	for _, c := range []struct {
		name         string
		returns      float64
		from, to     float64 // when the waiter can reach a leader
		journal      oracle.Journal
		want, ofHTTP bool
	}{
		{"in time", 3.4, -5, 60, afterGrant(), false, false},
		{"late", 3.6, -5, 60, afterGrant(), true, true},
		{"disconnected before it is due", 30, -5, 3, afterGrant(), false, false},
		{"soon after reconnecting", 12, 10, 60, afterGrant(), false, false},
		{"long after reconnecting", 13, 10, 60, afterGrant(), true, false},
		{"undone while connected", 30, -5, 60, afterGrant(logTakeBack(2, 2)), true, true},
		{"undone while disconnected", 30, 10, 60, afterGrant(logTakeBack(2, 2)), false, false},
		{"released by force", 30, -5, 60, afterGrant(force), false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			limits := oracle.Limits{Timing: &oracle.Timing{MaxBackoff: time.Second, Reachable: []oracle.Reachability{
				{Machine: "c1", From: seconds(c.from), To: seconds(c.to), Limit: 1500 * time.Millisecond}}}}
			h := newHistory(acquired("c2", 0, 0.1, 1), unknown(call("c1-w1", oracle.Wait, 0.5, c.returns)))
			if r := oracle.Timely(h, c.journal, limits); slices.Contains(failedVerdicts(r), "grant delivered") != c.want {
				t.Errorf("want a violation: %v; got %v", c.want, r)
			}
			h.Ops[1].Protocol = oracle.OverHTTP
			h.Requests = []oracle.Request{{Op: 2, Kind: oracle.Wait, Start: h.Ops[1].Start, End: h.Ops[1].End}}
			if r := oracle.Timely(h, c.journal, limits); slices.Contains(failedVerdicts(r), "grant delivered") != c.ofHTTP {
				t.Errorf("over HTTP, want a violation: %v; got %v", c.ofHTTP, r)
			}
		})
	}
}
