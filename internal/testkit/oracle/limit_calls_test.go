package oracle_test

import (
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// logLimit returns the command of op number n, which sets a limit.
func logLimit(n, permits int) fsm.Command {
	return fsm.Command{Kind: fsm.SetLimit, Name: "a", Owner: ownerOf(n), Attempt: attempt(n), Limit: &fsm.LimitArgs{Permits: permits}}
}

func logClear(n int) fsm.Command {
	return fsm.Command{Kind: fsm.SetLimit, Name: "a", Attempt: attempt(n), Limit: &fsm.LimitArgs{Clear: true}}
}

// limited returns op number n, which sets a limit.
func limited(n int, from, to float64, permits int) oracle.Op {
	op := call("operator", oracle.SetLimit, from, to)
	op.Owner = ownerOf(n)
	op.Permits = permits
	return op
}

func cleared(from, to float64) oracle.Op { return call("operator", oracle.ClearLimit, from, to) }

// pausedBy makes a response show the pause of op number n.
func pausedBy(n int, op oracle.Op) oracle.Op {
	op.Info.SetLimit(&sema.Limit{Name: op.Name, Owner: ownerOf(n)})
	return op
}

func TestOperatorLimits(t *testing.T) {
	pause := limited(1, 0, 0.5, 0)
	resume := cleared(1, 1.5)
	both := newJournal(logLimit(1, 0), logClear(2))
	pauseAgain := logLimit(1, 0) // a duplicate that has lost its attempt
	pauseAgain.Attempt = attempt(9)
	idle := fsm.Command{Kind: fsm.Query}
	type ops = []oracle.Op
	for name, c := range map[string]struct {
		ops
		oracle.Journal
		valid bool
	}{
		"pause and clear":            {ops{pause, resume}, both, true},
		"a duplicate has no effect":  {ops{pause, resume}, newJournal(logLimit(1, 0), logClear(2), logLimit(1, 0)), true},
		"a duplicate undoes a clear": {ops{unknown(pause), resume}, newJournal(logLimit(1, 0), logClear(2), pauseAgain), false},
		"a duplicate undoes a limit": {ops{pause, resume, limited(3, 2, 2.5, 1)},
			newJournal(logLimit(1, 0), logClear(2), logLimit(3, 1), logClear(9)), false},
		"an unknown outcome is late":  {ops{unknown(pause)}, newJournal(idle, idle, logLimit(1, 0)), true},
		"a success is late":           {ops{pause}, newJournal(idle, idle, logLimit(1, 0)), false},
		"a failure takes effect":      {ops{withError(pause, oracle.Other)}, newJournal(logLimit(1, 0)), false},
		"another number is stored":    {ops{pause}, newJournal(logLimit(1, 1)), false},
		"a clear is lost":             {ops{pause, resume}, newJournal(logLimit(1, 0)), false},
		"a clear of no limit is lost": {ops{resume}, newJournal(logUndo(1)), false},
		"clears overlap": {ops{pause, unknown(cleared(0.6, 0.7)), cleared(0.8, 2.5), resume},
			newJournal(logLimit(1, 0), logClear(4), logClear(3), logClear(2)), true},

		"a read finds the pause":             {ops{pause, resume, pausedBy(1, found("x", 1.2, 3, 0))}, both, true},
		"a read finds a cleared pause":       {ops{pause, resume, pausedBy(1, found("x", 2, 3, 0))}, both, false},
		"a cleared pause refuses an acquire": {ops{pause, resume, pausedBy(1, refused("x", 2, 3, 0))}, both, false},
		"a read finds a future pause": {ops{limited(1, 2, 3, 0), pausedBy(1, found("x", 0, 1, 0))},
			newJournal(idle, idle, logLimit(1, 0)), false},
		"a read omits the limit":               {ops{pause, resume, found("x", 0.6, 0.7, 0)}, both, false},
		"a paused name is free":                {ops{pause, resume, notFound("x", 0.6, 0.7)}, both, false},
		"a name is free during a clear":        {ops{pause, resume, notFound("x", 0.6, 1)}, both, true},
		"a name is free until it is paused":    {ops{pause, resume, notFound("x", 0.4, 0.7)}, both, true},
		"a name with a positive limit is free": {ops{limited(1, 0, 0.5, 1), notFound("x", 1, 2)}, newJournal(logLimit(1, 1)), true},
	} {
		t.Run(name, func(t *testing.T) {
			if r := oracle.Check(newHistory(c.ops...), c.Journal, oracle.Limits{}); c.valid {
				expect(t, r)
			} else {
				expect(t, r, "operator limits")
			}
		})
	}
}

// An expired lock may stay while its name is paused, but not much longer.
func TestExpiresInTimeAfterPause(t *testing.T) {
	const cleared = 10 * timeout
	j := newJournal(logAcquire(1), logLimit(2, 0), logClear(3))
	j[2].At = cleared
	timing := oracle.Timing{Leaders: []oracle.Leadership{{To: 2 * cleared, Term: 1}}, Slack: 2 * time.Second}
	refusedAt := func(at time.Duration) oracle.History { return newHistory(refused("x", at.Seconds(), at.Seconds(), 1)) }
	expectTimely(t, refusedAt(cleared-time.Second), j, timing, "")
	expectTimely(t, refusedAt(cleared+2*time.Second), j, timing, "")
	expectTimely(t, refusedAt(cleared+3*time.Second), j, timing, "expires in time")
	expectTimely(t, refusedAt(cleared), newJournal(logAcquire(1), logLimit(2, 1)), timing, "expires in time")
}

func TestLimitRespondsInTime(t *testing.T) {
	timing := oracle.Timing{Reachable: []oracle.Reachability{{To: time.Minute, Machine: "operator", Limit: time.Second}}}
	slow := newHistory(withError(limited(1, 5, 10, 0), oracle.Other))
	idle := fsm.Command{Kind: fsm.Query}
	expectTimely(t, slow, newJournal(idle, fsm.Mark(fsm.LevelLimits)), timing, "responds in time")
}

// A later request may take the first name of a multi-lock only if a pause of another name overlaps the wait.
func TestFIFOExemptsOnlyParkedMultiLocks(t *testing.T) {
	terms := sema.Terms{Also: sema.NewParts(sema.Part{Name: "p"})}
	multi := withPlace(waited("x", 3.5, 9, 3), 4.5, 1)
	multi.Terms = terms
	multi.Info.SetSharing(sema.Sharing{Terms: terms})
	overtaken := newHistory(multi, waited("y", 5, 6, 2))
	logMulti := logWait(1)
	logMulti.Terms = &terms
	on := func(name string, c fsm.Command) fsm.Command {
		c.Name = name
		return c
	}
	pause := func(name string) fsm.Command { return on(name, logLimit(8, 0)) }
	resume := func(name string) fsm.Command { return on(name, logClear(9)) }
	idle := fsm.Command{Kind: fsm.Query}
	for name, c := range map[string]struct {
		before, during [2]fsm.Command // relative to the wait
		exempt         bool
	}{
		"no pause":                  {[2]fsm.Command{idle, idle}, [2]fsm.Command{idle, idle}, false},
		"an earlier pause":          {[2]fsm.Command{pause("p"), resume("p")}, [2]fsm.Command{idle, idle}, false},
		"a pause of the first name": {[2]fsm.Command{idle, idle}, [2]fsm.Command{pause("a"), resume("a")}, false},
		"a pause before the wait":   {[2]fsm.Command{idle, pause("p")}, [2]fsm.Command{idle, resume("p")}, true},
		"a pause during the wait":   {[2]fsm.Command{idle, idle}, [2]fsm.Command{pause("p"), resume("p")}, true},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournal(fsm.Mark(fsm.LevelParking), logAcquire(7), c.before[0], c.before[1], logMulti, c.during[0], c.during[1], logRelease(1))
			if report := oracle.FIFO(overtaken, j, oracle.Limits{}); report.OK() != c.exempt {
				t.Errorf("want the exemption to be %v, got %v", c.exempt, report)
			}
		})
	}
}
