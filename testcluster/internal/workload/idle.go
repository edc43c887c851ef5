package workload

import (
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// RunIdle runs the idle workload, with one worker per semaphore. In each round all workers acquire
// their locks at once, make no calls for Timeout, and then compete with their own abandoned locks.
func RunIdle(workers []*Worker) {
	for workers[0].stop.Err() == nil {
		var round sync.WaitGroup
		for i, w := range workers {
			round.Go(func() { w.idleRound(w.Name(i)) })
		}
		round.Wait()
	}
}

// idleRound leaves a lock behind, either as a holder that dies or by releasing a lock with a minimum
// hold time. After Timeout it acquires the lock again, which shows when the lock became available.
func (w *Worker) idleRound(name string) {
	if w.chance.IntN(2) == 0 {
		w.acquireUntilGranted(oracle.Acquire, name, w.Timeout, sema.Terms{})
	} else if op, ok := w.acquireUntilGranted(oracle.Acquire, name, time.Minute, sema.Terms{AtLeast: w.Timeout}); ok {
		w.release(op, op.Token)
	}
	wakeup.Sleep(w.stop, w.Timeout)
	kind := oracle.Acquire
	if w.chance.IntN(3) == 0 {
		kind = oracle.Wait
	}
	if op, ok := w.acquireUntilGranted(kind, name, time.Minute, sema.Terms{}); ok {
		w.release(op, op.Token)
	}
}

// acquireUntilGranted acquires a lock by polling once per second or by waiting. It returns false if the run ends
// first.
func (w *Worker) acquireUntilGranted(kind oracle.Kind, name string, ttl time.Duration, terms sema.Terms) (oracle.Op, bool) {
	for ; w.stop.Err() == nil; wakeup.Sleep(w.stop, time.Second) {
		op := w.newAcquire(kind, name, ttl)
		op.Terms = terms
		ctx, cancel, call := w.begin(op)
		var info sema.Info
		var err error
		if kind == oracle.Wait {
			info, err = w.service(terms).(sema.Waiter).AcquireWait(w.stop, name, op.Owner, ttl, func(p sema.Place) { call.Placed(p.Position) })
		} else {
			info, err = w.service(terms).Acquire(ctx, name, op.Owner, ttl)
		}
		cancel()
		switch outcome := RecordResult(call, info, err); {
		case outcome == oracle.OK && info.Status == sema.Acquired:
			op.Token = info.Token
			return op, true
		case outcome == oracle.Unknown:
			w.release(op, 0)
		}
	}
	return oracle.Op{}, false
}
