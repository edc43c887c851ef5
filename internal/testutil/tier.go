package testutil

import (
	"os"
	"testing"
)

// LongEnabled reports whether SEMA_LONG is set.
func LongEnabled() bool { return os.Getenv("SEMA_LONG") != "" }

// Slow skips the test in -short mode. Tests that take more than about 0.1 s call it.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipped in -short mode")
	}
}

// Long skips the test unless SEMA_LONG is set. It is for long fault-injection runs.
func Long(t testing.TB) {
	t.Helper()
	if !LongEnabled() {
		t.Skip("long test: set SEMA_LONG=1 to run it")
	}
}

// Scale returns long if SEMA_LONG is set, and normal otherwise. Randomized tests use it for their
// number of seeds or repetitions.
func Scale[T any](normal, long T) T {
	if LongEnabled() {
		return long
	}
	return normal
}

// SkipRace skips the test under the race detector, unless SEMA_LONG is set. It is for expensive
// tests that have no concurrency, or only concurrency that cheaper tests also exercise.
func SkipRace(t testing.TB) {
	t.Helper()
	if RaceEnabled && !LongEnabled() {
		t.Skip("too slow with -race: set SEMA_LONG=1 to run it")
	}
}
