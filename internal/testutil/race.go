//go:build race

package testutil

// RaceEnabled reports whether the race detector is enabled.
const RaceEnabled = true
