// Package load generates load on a lock service and measures it. It works with any service that has a
// [Locker], so that services can be compared under the same rules.
//
// # Measurements
//
// Workers repeat one small operation, the unit of a [Mode], for a given time. The measurement window
// starts after the warm-up.
//
//   - Throughput is the number of units that finished within the window, divided by its length.
//   - Latency covers the units that started within the window. Run waits up to Config.Patience for
//     those that are still running at the end, because the slowest would otherwise be missing.
//
// Failed units are counted separately and affect neither figure. A unit that does not finish within
// Config.Patience also counts as failed, except for a wait in a queue, which is reported as unfinished.
//
// # Closed loop: without a rate
//
// Each worker starts its next unit when the previous one finishes. No units start while the service
// stalls, so a stall of one second yields only one slow unit per worker, although many more would have
// started in that time. Gil Tene calls this coordinated omission ("How NOT to Measure Latency", 2013).
// The throughput is then the service's maximum, but the latency is only what the workers observed.
//
// # Open loop: with a rate
//
// Units are due at fixed times, regardless of the service, and latency counts from the due time rather
// than the actual start. Late units form a backlog, which uses no memory. The backlog is dropped at the
// end of the warm-up. Units that have not started by the end of the window are reported as unfinished.
// They are excluded from the latency, because their duration is unknown.
//
// # Goroutines
//
// Run waits for all goroutines that it starts: one per worker, a pacer if there is a rate, one that
// waits for the workers, and those that acquire and release long-lived locks during setup and cleanup.
// Run's own goroutine reports the progress.
package load
