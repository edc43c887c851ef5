package oracle

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// misapplied is a logged command, and the one that a faulty state machine executes in its place.
type misapplied struct{ logged, executed fsm.Command }

func faithful(c fsm.Command) misapplied { return misapplied{c, c} }

// logViolations checks a log with one command per second, and returns the violations.
func logViolations(t *testing.T, steps []misapplied) string {
	t.Helper()
	check := newLogCheck(2 * time.Second)
	machine := fsm.New()
	for i, step := range steps {
		e := Entry{Index: uint64(i + 1), Term: 1, At: time.Duration(i) * time.Second}
		e.Batch = fsm.Batch{Stamp: fsm.Stamp{Term: 1, Clock: fsm.Time(e.At)}, Commands: []fsm.Command{step.executed}}
		data, err := fsm.AppendBatch(nil, e.Batch)
		if err != nil {
			t.Fatal(err)
		}
		results := machine.Apply(&raft.Log{Type: raft.LogCommand, Index: e.Index, Term: e.Term, Data: data}).([]fsm.Result)
		check.advance(machine.Clock())
		check.addRequest(step.logged)
		check.checkCommand(e, step.logged, results[0])
		if i == len(steps)-1 || step.logged.Kind == fsm.Query { // an earlier violation would hide the later ones
			check.checkState(e, machine)
		}
	}
	return strings.Join(check.violations, "\n")
}

func TestLogCheckOfLimits(t *testing.T) {
	requests := 0
	command := func(kind fsm.Kind) fsm.Command {
		requests++
		return fsm.Command{Kind: kind, Name: "a", Owner: fmt.Sprint("owner ", requests),
			Attempt: sema.Attempt{Client: sema.ClientID{byte(requests)}, Seq: 1, LowestOpen: 1}}
	}
	// set logs one limit, and stores another. A negative number clears the limit.
	set := func(logged, stored int) misapplied {
		step := faithful(command(fsm.SetLimit))
		step.logged.Limit = &fsm.LimitArgs{Permits: max(0, logged), Clear: logged < 0}
		step.executed.Limit = &fsm.LimitArgs{Permits: max(0, stored), Clear: stored < 0}
		return step
	}
	wait := func(terms sema.Terms) misapplied {
		c := command(fsm.Acquire)
		c.Timeout = 5 * time.Second
		c.Wait = true
		c.Terms = terms.Pointer()
		return faithful(c)
	}
	reader := func(weight int) misapplied { return wait(sema.Terms{Shared: true, Weight: weight}) }
	swap := func(token uint64) misapplied {
		step := fsm.SwapStep{Name: "a", Token: token, Action: fsm.SwapGrant, Owner: "key", TTL: time.Hour}
		return faithful(fsm.Command{Kind: fsm.Swap, Swap: &fsm.SwapArgs{Steps: []fsm.SwapStep{step}}})
	}
	multi := wait(sema.Terms{Also: sema.NewParts(sema.Part{Name: "a"})})
	multi.logged.Name = "b"
	multi.executed.Name = "b"
	widened := wait(sema.Terms{Permits: 5}) // as if the limit replaced the caller's own
	widened.logged.Terms = &sema.Terms{Permits: 2}
	pause := set(0, 0)
	repeated := pause
	repeated.executed.Attempt.Seq++
	idle := faithful(fsm.Command{Kind: fsm.Query})
	parking := faithful(fsm.Mark(fsm.LevelParking))
	withoutParking := misapplied{logged: parking.logged, executed: idle.executed}
	holdB := wait(sema.Terms{})
	holdB.logged.Name = "b"
	holdB.executed.Name = "b"
	type steps = []misapplied
	for name, c := range map[string]struct {
		steps
		want string // in a violation; empty if there must be none
	}{
		"a limit queues a reader":                 {steps{set(1, 1), reader(1), reader(1)}, ""},
		"holders exceed a later limit":            {steps{reader(1), reader(1), set(1, 1)}, ""},
		"a heavy request runs alone":              {steps{set(1, 1), reader(2), reader(1)}, ""},
		"a paused key is replaced":                {steps{swap(0), pause, swap(1)}, ""},
		"a duplicate is ignored":                  {steps{pause, set(-1, -1), pause}, ""},
		"a pause keeps an expired lock":           {steps{reader(1), pause, reader(1), idle, idle, idle, idle, idle, idle, idle}, ""},
		"a multi-lock is parked":                  {steps{parking, pause, multi}, ""},
		"an old level does not park":              {steps{pause, multi}, ""},
		"a pause ends a wait for an expired lock": {steps{parking, holdB, multi, idle, idle, idle, idle, pause, idle, idle, set(-1, -1)}, ""},
		"a multi-lock reserves during a pause":    {steps{withoutParking, pause, multi}, `although "a" is paused`},
		"a multi-lock stays parked":               {steps{parking, pause, multi, set(-1, 0)}, "want one queue, and reservations"},
		"a grant exceeds the limit":               {steps{set(1, 2), reader(1), reader(1)}, "exceeds the limit 1"},
		"a heavy request is not alone":            {steps{set(1, 3), reader(1), reader(2)}, "exceeds the limit 1"},
		"a raise grants too much":                 {steps{pause, reader(1), reader(1), set(1, 2)}, "exceeds the limit 1"},
		"a paused name is granted":                {steps{set(0, 1), wait(sema.Terms{})}, "exceeds the limit 0"},
		"a multi-lock has a paused name":          {steps{set(0, 1), multi}, "exceeds the limit 0"},
		"a swap creates a paused key":             {steps{set(0, 1), swap(0)}, "exceeds the limit 0"},
		"a limit overrides the caller's":          {steps{set(5, 5), reader(1), reader(1), widened}, "exceeds the permit limit"},
		"a duplicate undoes a clear":              {steps{pause, set(-1, -1), repeated}, "a duplicate changed the limit"},
		"another limit is stored":                 {steps{set(1, 2)}, "want the limit 1"},
		"a pause is not shown":                    {steps{set(0, 1)}, "its reservations are []"},
		"a queue is blocked after a clear":        {steps{pause, reader(1), set(-1, 0)}, "no holder or older request blocks it"},
		"a queue is blocked after a raise":        {steps{set(1, 1), reader(1), reader(1), set(2, 1)}, "no holder or older request blocks it"},
		"an expired lock fills the limit":         {steps{reader(1), set(1, 1), reader(1), idle, idle, idle, idle, idle, idle, idle}, "only expired locks"},
	} {
		t.Run(name, func(t *testing.T) {
			got := logViolations(t, c.steps)
			if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
				t.Errorf("violations: %q, want %q", got, c.want)
			}
		})
	}
}
