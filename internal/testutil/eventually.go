package testutil

import (
	"errors"
	"testing"
	"time"
)

// Timeout limits how long a test waits for an event that must happen. It only ends a test that
// hangs, so it is long enough for a heavily loaded machine.
const Timeout = time.Minute

// Eventually polls check until it returns nil. After [Timeout], it fails the test with the name of
// the condition and the last error. It works in real time and in a synctest bubble.
func Eventually(t testing.TB, condition string, check func() error) {
	t.Helper()
	deadline := time.Now().Add(Timeout)
	for pause := time.Millisecond; ; pause = min(2*pause, 20*time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s: %v", condition, err)
		}
		time.Sleep(pause)
	}
}

// Until is like [Eventually] for a condition that has no error to report.
func Until(t testing.TB, condition string, holds func() bool) {
	t.Helper()
	Eventually(t, condition, func() error {
		if !holds() {
			return errFalse
		}
		return nil
	})
}

var errFalse = errors.New("the condition is still false")

// Receive returns the next value from ch, or the zero value if ch is closed. It fails the test if
// neither happens within [Timeout].
func Receive[T any](t testing.TB, what string, ch <-chan T) T {
	t.Helper()
	timer := time.NewTimer(Timeout)
	defer timer.Stop()
	var v T
	select {
	case v = <-ch:
	case <-timer.C:
		t.Fatalf("timed out waiting for %s", what)
	}
	return v
}
