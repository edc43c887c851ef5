//go:build linux

// Size measures the cost of a million locks, and writes that section of docs/benchmarks.md. Run it
// in the bench directory:
//
//	go run ./size                              # everything, about 20 minutes
//	go run ./size -only handles                # a subset, which replaces only its own tables
//	go run ./size -only latency,touch -out ""  # a subset, printed to stdout
//	go run ./size -holds 10000 -handles 1000 -window 10s -out ""  # a trial run
//
// The nodes are semanode processes with default settings and data on disk. The clients that acquire
// and renew the locks run in this process. For costs that are visible only inside a node, size runs
// the benchmarks of package fsm.
//
// main.go implements the command, plan.go orders the measurements, and fleet.go starts a cluster and
// fills it with locks. usage.go reads memory and CPU usage, and document.go writes the results. Each
// other file implements one measurement.
package main
