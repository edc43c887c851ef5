package workload

import (
	"time"

	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/testcluster/internal/feature"
)

const (
	// briefName is used only by brief holders, because other workers would hold it for seconds.
	briefName = "brief"
	// briefHold is the mean hold time. It is short enough that the leader delays joins until the next release.
	briefHold = 2 * time.Millisecond
	// Brief holders start a round of briefCycles together, once per briefPeriod. Constant contention would take too
	// much real time.
	briefPeriod = 20 * time.Second
	briefCycles = 10
)

// RunBriefHolder contends for one lock with the other brief holders until w.stop is done. It holds the lock for
// milliseconds, and requests it again immediately.
func (w *Worker) RunBriefHolder() {
	w.Features &^= feature.AtLeast | feature.AtMost | feature.Also // these lead to long holds
	w.terms = w.Terms()
	for w.awaitRound() {
		for i := 0; i < briefCycles && w.stop.Err() == nil; i++ {
			op := w.newAcquire(oracle.Wait, briefName, w.Timeout)
			w.lock(op, func() { w.pause(briefHold) })
		}
	}
}

// awaitRound sleeps until the next round of all brief holders, and reports whether to continue.
func (w *Worker) awaitRound() bool {
	next := time.Now().Truncate(briefPeriod).Add(briefPeriod)
	return wakeup.Sleep(w.stop, time.Until(next))
}
