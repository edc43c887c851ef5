package oracle_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// timeout is the TTL of all locks in handwritten histories. With the drift margin, they are valid for
// 9.89 s.
const timeout = 10 * time.Second

func seconds(s float64) time.Duration {
	return time.Duration(s * float64(time.Second)).Round(time.Millisecond)
}

// call and the functions below build the calls of handwritten histories on the semaphore "a", with
// times in seconds. newHistory numbers them from 1 and gives each acquire an owner.

func call(client string, kind oracle.Kind, from, to float64) oracle.Op {
	return oracle.Op{Client: client, Kind: kind, Name: "a", Start: seconds(from), End: seconds(to), Outcome: oracle.OK}
}

func answered(op oracle.Op, status sema.Status, token uint64) oracle.Op {
	op.Info = sema.Info{Status: status, Name: op.Name, Token: token}
	return op
}

func acquired(client string, from, to float64, token uint64) oracle.Op {
	return answered(call(client, oracle.Acquire, from, to), sema.Acquired, token)
}

func waited(client string, from, to float64, token uint64) oracle.Op {
	return answered(call(client, oracle.Wait, from, to), sema.Acquired, token)
}

func refused(client string, from, to float64, token uint64) oracle.Op {
	return answered(call(client, oracle.Acquire, from, to), sema.OwnedBySomeoneElse, token)
}

func forced(client string, from, to float64, token uint64) oracle.Op {
	return answered(call(client, oracle.Acquire, from, to), sema.ForcedReleased, token)
}

func meantime(client string, from, to float64) oracle.Op {
	return answered(call(client, oracle.Acquire, from, to), sema.ReleasedInTheMeanTime, 0)
}

func touched(client string, from, to float64, token uint64) oracle.Op {
	op := answered(call(client, oracle.Touch, from, to), sema.Acquired, token)
	op.Token = token
	return op
}

func released(client string, from, to float64, token uint64) oracle.Op {
	op := call(client, oracle.Release, from, to)
	op.Token = token
	return op
}

func forceReleased(client string, from, to float64, token uint64) oracle.Op { // a forced release
	op := answered(call(client, oracle.Force, from, to), sema.ForcedReleased, token)
	op.Token = token
	return op
}

func found(client string, from, to float64, token uint64) oracle.Op {
	return answered(call(client, oracle.Get, from, to), sema.OwnedBySomeoneElse, token)
}

func stale(client string, from, to float64, token uint64) oracle.Op {
	return answered(call(client, oracle.Stale, from, to), sema.OwnedBySomeoneElse, token)
}

func notFound(client string, from, to float64) oracle.Op {
	return withError(call(client, oracle.Get, from, to), oracle.NotFound)
}

// withError returns the op with an error instead of its response.
func withError(op oracle.Op, class oracle.Class) oracle.Op {
	op.Outcome = oracle.Failed
	op.Class = class
	op.Info = sema.Info{}
	return op
}

func unknown(op oracle.Op) oracle.Op {
	op.Outcome = oracle.Unknown
	op.Class = oracle.Other
	op.Info = sema.Info{}
	return op
}

func pending(op oracle.Op) oracle.Op {
	op.Outcome = oracle.Pending
	op.End = 0
	op.Info = sema.Info{}
	return op
}

// on returns the acquire with the given options, and with slots in its response.
func on(t sema.Terms, op oracle.Op, slots ...string) oracle.Op {
	op.Terms = t
	if t != (sema.Terms{}) && op.Info.Status == sema.Acquired {
		op.Info.SetSharing(sema.Sharing{Terms: t, Slots: strings.Join(slots, ",")})
	}
	return op
}

// finished returns the op with a response that shows a finished lock.
func finished(op oracle.Op) oracle.Op {
	op.Info.SetSharing(sema.Sharing{Terms: forAnHour, Finished: true})
	return op
}

// Lock options for handwritten histories.
var (
	reader    = sema.Terms{Shared: true}
	oneOfTwo  = sema.Terms{Permits: 2}
	heavy     = sema.Terms{Permits: 3, Weight: 2}
	forAnHour = sema.Terms{AtLeast: time.Hour}
)

// showing returns the op with a response that describes the lock of op number n.
func showing(n int, op oracle.Op) oracle.Op {
	op.Info.Owner = fmt.Sprint("#", n)
	return op
}

// onName returns the op for another semaphore.
func onName(name string, op oracle.Op) oracle.Op {
	op.Name = name
	if op.Info.Name != "" {
		op.Info.Name = name
	}
	return op
}

// withPlace records that a wait was notified of its queue position at the given time.
func withPlace(op oracle.Op, at float64, position int) oracle.Op {
	op.Places = append(slices.Clone(op.Places), oracle.Told{At: seconds(at), Position: position})
	return op
}

// numbered gives the ops their order in the recording: each ends before the next begins.
func numbered(ops ...oracle.Op) []oracle.Op {
	for i := range ops {
		ops[i].StartSeq, ops[i].EndSeq = uint64(2*i+1), uint64(2*i+2)
	}
	return ops
}

// handle returns a lock handle of op number n.
func handle(n int, client string, token uint64, from, until float64) oracle.Hold {
	return oracle.Hold{Op: n, Client: client, Name: "a", Owner: ownerOf(n), Token: token, From: seconds(from), Until: seconds(until)}
}

// lostHandle returns a handle whose context ended because the hold was lost.
func lostHandle(n int, client string, token uint64, from, until, deadline float64) oracle.Hold {
	h := handle(n, client, token, from, until)
	h.Lost = true
	h.Deadline = seconds(deadline)
	return h
}

func ownerOf(n int) string { return fmt.Sprint("#", n) }

// newHistory returns the history of these calls.
func newHistory(ops ...oracle.Op) oracle.History {
	ops = slices.Clone(ops)
	holder := map[uint64]string{}
	for i := range ops {
		op := &ops[i]
		op.ID = i + 1
		if op.Kind == oracle.Acquire || op.Kind == oracle.Wait {
			op.Owner = ownerOf(op.ID)
			op.Timeout = timeout
			if op.Info.Status == sema.Acquired && op.Outcome == oracle.OK && op.Info.Owner == "" {
				op.Info.Owner = op.Owner
				holder[op.Info.Token] = op.Owner
			}
		}
	}
	for i := range ops {
		if info := &ops[i].Info; info.Token != 0 && info.Owner == "" {
			info.Owner = holder[info.Token]
		}
	}
	return oracle.History{Ops: ops}
}

// with returns the history with lock handles added.
func with(h oracle.History, holds ...oracle.Hold) oracle.History {
	h.Holds = holds
	return h
}

// failedVerdicts returns the verdicts that found something.
func failedVerdicts(r oracle.Report) []string {
	var names []string
	for _, v := range r.Violations {
		names = append(names, v.Verdict)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// expect compares the verdicts that found something with want.
func expect(t *testing.T, r oracle.Report, want ...string) {
	t.Helper()
	slices.Sort(want)
	if got := failedVerdicts(r); !slices.Equal(got, want) {
		t.Errorf("violated: %q, want %q\n%v", got, want, r)
	}
	if len(r.Undecided) > 0 {
		t.Errorf("undecided:\n%v", r)
	}
}
