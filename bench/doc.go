//go:build unix

// Bench runs the same load against Sema and other lock services on one machine, and writes
// docs/benchmarks.md. Run it in the bench directory:
//
//	go run .                                    # everything, about half an hour
//	go run . -only sema,etcd -workloads handoff # a subset
//	go run . -duration 1s -rounds 1 -failover 0 -rolling 0 -out ""  # a trial run, printed to stdout
//	go run . -rolling-only                      # update only the rolling kills, about five minutes
//	go run . -render                            # regenerate the document from benchmarks.json
//
// The other systems, called peers, are etcd, Redis and PostgreSQL. etcd's server code is linked
// into this binary and runs in child processes. Bench skips a system that is not installed, and
// notes that in the document. On Debian, run: apt-get install redis-server postgresql.
//
// # Method
//
// A measurement covers one system, workload, worker count and round. It starts the system with
// empty directories, measures each client configuration, and stops the system. Only one system
// runs at a time. The systems take turns within a round, so that background load affects them
// equally. Each table cell shows the median across rounds for the best client configuration.
// Ratios are computed per round.
//
// Package internal/load generates the load, as it does for semanode bench.
//
// # Output and cleanup
//
// Bench writes the document, its charts, and the measurements as JSON. Each child process runs in
// its own process group, which bench kills when it finishes, fails or is interrupted. If bench
// itself is killed on Linux, the kernel kills the children, and their data remains in the
// temporary directory.
//
// # Files
//
// main.go and options.go implement the command, plan.go orders the measurements, and measurement.go
// runs one. counters.go collects additional counters, and failover.go and rolling.go measure failovers.
// benchmarks.md.tmpl is the document's template. The internal packages provide additional workloads
// (workload), the systems (peer), process control (proc), tables (report), charts (plot),
// statistics (stat) and machine details (host).
package main
