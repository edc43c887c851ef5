package fsm

import (
	"testing"

	"github.com/semanode/sema"
)

// A simulated clock blocks while its node is paused. A goroutine that then waited for the machine's lock would stop
// virtual time, and the pause would never end.
func TestLookAsNowReadsClockWithoutLock(t *testing.T) {
	m := New()
	readings := 0
	m.LookAsNow("a", &sema.Terms{Also: sema.NewParts(sema.Part{Name: "b"})}, func() Time {
		readings++
		if !m.mu.TryLock() {
			t.Fatal("the clock is read under the machine's lock")
		}
		m.mu.Unlock()
		return 0
	})
	if readings != 1 {
		t.Errorf("the clock was read %d times, want once", readings)
	}
}
