package load

import "time"

// newSleeper is replaced in tests.
var newSleeper = preciseSleeper

// timerSleeper uses Go's timers. It serves systems without a better one, and tests in virtual time,
// which the kernel's timers do not follow.
type timerSleeper struct{}

func (timerSleeper) sleep(d time.Duration) error { time.Sleep(d); return nil }
func (timerSleeper) close() error                { return nil }
