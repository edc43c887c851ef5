package oracle_test

import (
	"fmt"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// One client acquires a semaphore, and half a second later another client finds it free. This
// history is written by hand; tests record one with a [oracle.Recorder].
func Example() {
	h := oracle.History{Ops: []oracle.Op{
		{ID: 1, Client: "worker-1", Kind: oracle.Acquire, Name: "reports/daily", Owner: "worker-1, first run", Timeout: 30 * time.Second,
			Start: 1 * time.Second, End: 1200 * time.Millisecond, Outcome: oracle.OK,
			Info: sema.Info{Status: sema.Acquired, Owner: "worker-1, first run", Token: 7}},
		{ID: 2, Client: "worker-2", Kind: oracle.Get, Name: "reports/daily",
			Start: 1700 * time.Millisecond, End: 1800 * time.Millisecond, Outcome: oracle.Failed, Class: oracle.NotFound},
	}}
	fmt.Print(oracle.NothingLost(h, nil, oracle.Limits{}))
	// Output:
	// calls: 2, successful: 1, lock handles: 0, semaphores: 1, violations: 1, undecided: 0
	//
	// nothing lost: worker-1 held "reports/daily", token 7, valid until at least 30.690s; the lock was gone by 1.800s without a release
	//   1.000s to 1.200s: worker-1, call 1: acquire "reports/daily" as worker-1, first run for 30s -> ACQUIRED, token 7 of worker-1, first run
	//   1.700s to 1.800s: worker-2, call 2: get "reports/daily" -> not found
	//
	// skipped, nothing lost: a journal is needed to check that acknowledged grants are in the log
}

// Call Begin before each client call, and End after it.
func ExampleRecorder() {
	recorder := oracle.NewRecorder()
	acquire := func() (sema.Info, error) { return sema.Info{Status: sema.Acquired, Owner: "me-1", Token: 7}, nil }

	call := recorder.Begin(oracle.Op{Client: "me", Kind: oracle.Acquire, Name: "a", Owner: "me-1", Timeout: time.Minute})
	info, err := acquire()
	outcome, _ := oracle.Classify(err)
	call.End(outcome, info, err)

	report := oracle.Check(recorder.History(), nil, oracle.Limits{MinOps: 1})
	fmt.Println(report.OK())
	// Output: true
}
