//go:build linux

// Size measures the cost of a million locks, and prints a report in Markdown. Run it in the bench directory:
//
//	go run ./size                                         # everything, about 20 minutes
//	go run ./size -only latency,touch                     # a subset
//	go run ./size -holds 10000 -handles 1000 -window 10s  # a trial run
//
// The nodes are semanode processes with default settings and data on disk. The clients that acquire
// and renew the locks run in this process. For costs that are visible only inside a node, size runs
// the benchmarks of package fsm.
//
// main.go implements the command, plan.go orders the measurements, and fleet.go starts a cluster and
// fills it with locks. usage.go reads memory and CPU usage, and document.go writes the results. Each
// other file implements one measurement.
package main
