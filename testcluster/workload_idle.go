package testcluster

import (
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/testcluster/history"
)

// idleFaults returns the faults that write no commands to the log.
func idleFaults() (faults []Fault) {
	for _, f := range Faults() {
		if f.On != OnClient && f.Name != "full" && f.Name != faultRollingKill && f.Name != "silent-follower" {
			faults = append(faults, f)
		}
	}
	return faults
}

// runIdle runs the idle workload, with one worker per semaphore. In each round all workers acquire
// their locks at once, make no calls for Timeout, and then compete with their own abandoned locks.
func runIdle(workers []*worker) {
	for workers[0].stop.Err() == nil {
		var round sync.WaitGroup
		for i, w := range workers {
			round.Go(func() { w.idleRound(w.name(i)) })
		}
		round.Wait()
	}
}

// idleRound leaves a lock behind, either as a holder that dies or by releasing a lock with a minimum
// hold time. After Timeout it acquires the lock again, which shows when the lock became available.
func (w *worker) idleRound(name string) {
	if w.chance.IntN(2) == 0 {
		w.acquireUntilGranted(history.Acquire, name, w.Timeout, sema.Terms{})
	} else if op, ok := w.acquireUntilGranted(history.Acquire, name, time.Minute, sema.Terms{AtLeast: w.Timeout}); ok {
		w.release(op, op.Token)
	}
	pass(w.stop, w.Timeout)
	kind := history.Acquire
	if w.chance.IntN(3) == 0 {
		kind = history.Wait
	}
	if op, ok := w.acquireUntilGranted(kind, name, time.Minute, sema.Terms{}); ok {
		w.release(op, op.Token)
	}
}

// acquireUntilGranted acquires a lock by polling once per second or by waiting. It returns false if the run ends
// first.
func (w *worker) acquireUntilGranted(kind history.Kind, name string, ttl time.Duration, terms sema.Terms) (history.Op, bool) {
	for ; w.stop.Err() == nil; pass(w.stop, time.Second) {
		op := w.newAcquire(kind, name, ttl)
		op.Terms = terms
		ctx, cancel, call := w.begin(op)
		var info sema.Info
		var err error
		if kind == history.Wait {
			info, err = w.service(terms).(sema.Waiter).AcquireWait(w.stop, name, op.Owner, ttl, func(p sema.Place) { call.Placed(p.Position) })
		} else {
			info, err = w.service(terms).Acquire(ctx, name, op.Owner, ttl)
		}
		cancel()
		switch outcome := end(call, info, err); {
		case outcome == history.OK && info.Status == sema.Acquired:
			op.Token = info.Token
			return op, true
		case outcome == history.Unknown:
			w.release(op, 0)
		}
	}
	return history.Op{}, false
}
