package leader

import "time"

// batchWait decides how long the proposer waits for more commands before it proposes the next entry.
//
// Under steady load, callers that get their responses together mostly send their next requests
// together. An entry that is proposed just before they do contains only the few commands that arrived
// earlier. The callers then form two alternating groups, which halves the size of entries and doubles
// their number. Each entry has a fixed cost on every node.
//
// After an entry with n commands, the proposer therefore waits until most of n new commands have
// arrived, but no longer than the entry took to commit. After a wait times out, it skips the next wait.
// Each further timeout doubles the number of waits that it skips.
type batchWait struct {
	want     int       // the number of commands to wait for; 0 if there is no wait
	until    time.Time // the deadline of the wait
	skipNext int       // the number of waits still to skip
	penalty  int       // the value of skipNext after the last timeout; 0 after a successful wait
}

// batchShare is the percentage of the expected commands that ends the wait.
const batchShare = 75

// maxBatchWait bounds the wait, because an entry can be slow for reasons unrelated to its callers.
const maxBatchWait = 20 * time.Millisecond

// maxSkip is the maximum number of consecutive waits that are skipped.
const maxSkip = 1024

// expect schedules a wait before the next entry. took is the latency of the entry that just completed.
// n is the number of commands expected if its callers send new requests at once, including those
// already queued.
func (w *batchWait) expect(n int, took time.Duration) {
	if w.skipNext > 0 {
		w.skipNext--
		return
	}
	w.want = min(n*batchShare/100, maxEntryCommands)
	w.until = time.Now().Add(min(took, maxBatchWait))
}

// awaitBatch performs the wait that expect scheduled.
func (l *Leader) awaitBatch(w *batchWait) {
	want := int64(w.want)
	w.want = 0
	left := time.Until(w.until)
	if want <= 1 || left <= 0 {
		return
	}
	l.wakeProposerAt.Store(want)
	defer l.wakeProposerAt.Store(neverWake)
	timeout := time.NewTimer(left)
	defer timeout.Stop()
	for l.queue.len() < want {
		select {
		case <-l.queueFilled: // possibly a stale signal from an earlier wait, so the loop checks again
		case <-timeout.C:
			w.penalty = min(max(1, 2*w.penalty), maxSkip)
			w.skipNext = w.penalty
			return
		case <-l.ctx.Done():
			return
		}
	}
	w.penalty = 0
}

// neverWake exceeds the queue's capacity, so enqueue never signals the proposer.
const neverWake = 4 * MaxQueued
