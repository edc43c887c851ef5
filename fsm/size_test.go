package fsm

import (
	"testing"
	"unsafe"
)

// Each struct of a plain lock fills its allocation class, so a new field would cost memory for every lock.
// Fields for other kinds of locks belong in member, ticketOptions or queueExtras.
func TestPlainLockStructsDoNotGrow(t *testing.T) {
	for name, size := range map[string]struct{ got, limit uintptr }{
		"semaphore": {unsafe.Sizeof(semaphore{}), 144},
		"hold":      {unsafe.Sizeof(hold{}), 96},
		"ticket":    {unsafe.Sizeof(ticket{}), 112},
		"queue":     {unsafe.Sizeof(queue{}), 24},
	} {
		if size.got > size.limit {
			t.Errorf("a %s has %d bytes, want at most %d", name, size.got, size.limit)
		}
	}
}
