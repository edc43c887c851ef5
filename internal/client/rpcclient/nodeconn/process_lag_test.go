package nodeconn

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/testutil"
)

// These tests are not parallel, because the lag belongs to the process.

// A process whose goroutines queue for the CPU must notice that before it blames a node for its silence.
func TestSilenceIsToleratedWhileProcessLacksCPU(t *testing.T) {
	testutil.Slow(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer recentLag.Store(nil)
	recentLag.Store(nil)
	var stop atomic.Bool
	var spinning sync.WaitGroup
	defer spinning.Wait()
	defer stop.Store(true)
	for range 16 {
		spinning.Go(func() {
			for !stop.Load() {
			}
		})
	}
	c := new(Conn)
	overdue := c.latency.toleratedSilence() + 1
	testutil.Until(t, "the silence is attributed to this process", func() bool { return !c.isOverdue(overdue, 0) })
}

func TestProcessLagExtendsProbeTimeoutForAWhile(t *testing.T) {
	defer recentLag.Store(nil)
	synctest.Test(t, func(t *testing.T) {
		var l latency
		recentLag.Store(&lag{wait: time.Minute, at: time.Now()})
		if got := l.probeTimeout(); got != retry.MaxLagTimeout {
			t.Errorf("the timeout is %v during the lag, want %v", got, retry.MaxLagTimeout)
		}
		time.Sleep(lagValidFor)
		if got := l.probeTimeout(); got != retry.MinProbeTimeout {
			t.Errorf("the timeout is %v after the lag, want %v", got, retry.MinProbeTimeout)
		}
	})
}
