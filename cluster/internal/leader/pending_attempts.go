package leader

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/semanode/sema"
)

// pendingAttemptBits sizes the filter at 64 kB. With 1,000 acquires pending, 6% of lookups are false positives.
const pendingAttemptBits = 14

// pendingAttempts is a counting filter of the attempts whose acquires are queued or proposed but not yet applied. It
// needs no lock and no allocation. It has no false negatives, and a false positive only sends an acquire through the
// log that could have been rejected from memory. The zero value is empty.
type pendingAttempts [1 << pendingAttemptBits]atomic.Int32

// add changes the number of pending acquires of an attempt by delta. Acquires without an attempt are not tracked.
func (f *pendingAttempts) add(a sema.Attempt, delta int32) {
	if !a.Client.IsZero() {
		f.counter(a).Add(delta)
	}
}

// mayContain returns false if no acquire of the attempt is pending.
func (f *pendingAttempts) mayContain(a sema.Attempt) bool {
	return !a.Client.IsZero() && f.counter(a).Load() > 0
}

func (f *pendingAttempts) counter(a sema.Attempt) *atomic.Int32 {
	const golden = 0x9e3779b97f4a7c15 // Fibonacci hashing spreads consecutive sequence numbers evenly
	h := binary.LittleEndian.Uint64(a.Client[:8]) * golden
	h = (h ^ binary.LittleEndian.Uint64(a.Client[8:])) * golden
	h = (h + a.Seq) * golden
	return &f[h>>(64-pendingAttemptBits)]
}
