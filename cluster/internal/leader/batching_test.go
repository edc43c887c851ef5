package leader

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// If the expected callers do not return, the proposer waits less and less often. Once they do, it waits
// after every entry again.
func TestBatchWaitBacksOffAfterTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &Leader{queue: newQueue(100), queueFilled: make(chan struct{}, 1), ctx: context.Background()}
		l.wakeProposerAt.Store(neverWake)
		var r batchWait
		waits := func() time.Duration {
			r.expect(20, 5*time.Millisecond)
			return took(func() { l.awaitBatch(&r) })
		}
		var waited []int // the entries after which the proposer waited
		for i := range 40 {
			switch waits() {
			case 5 * time.Millisecond:
				waited = append(waited, i)
			case 0:
			default:
				t.Errorf("unexpected wait duration after entry %d", i)
			}
		}
		if want := []int{0, 2, 5, 10, 19, 36}; !slices.Equal(waited, want) {
			t.Errorf("waited after entries %v, want %v", waited, want)
		}
		r.skipNext = 0
		l.queueFilled <- struct{}{} // left over from an earlier wait
		time.AfterFunc(2*time.Millisecond, func() {
			l.queue.normal.commands.Store(15) // of 20
			l.queueFilled <- struct{}{}
		})
		if d := waits(); d != 2*time.Millisecond || r.penalty != 0 {
			t.Errorf("callers returned: waited %v, penalty %d", d, r.penalty)
		}
		l.queue.normal.commands.Store(0)
		r.expect(1000, time.Hour)
		if d := took(func() { l.awaitBatch(&r) }); d != maxBatchWait {
			t.Errorf("after an entry that took an hour: waited %v", d)
		}
		if d := took(func() { l.awaitBatch(&r) }); d != 0 {
			t.Errorf("no callers expected: waited %v", d)
		}
	})
}

func took(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}
