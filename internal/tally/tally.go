// Package tally has the type of one exported field, transport.CallsOf.Took, whose path is
// part of the API. Everything else about histograms is in internal/telemetry/histogram.
package tally

// Snapshot is what a histogram has counted.
type Snapshot struct {
	Count uint64
	// Sum is the sum of the values. Durations are rounded to microseconds for it, because in
	// nanoseconds ten thousand locks would fill 64 bits within eleven days. After 292,000 years the
	// sum starts again at zero, as after a restart; a million locks that are always held take 106
	// days for that.
	Sum float64
	// Upto is, for each bound, the number of values up to it.
	Upto map[int64]uint64
}
