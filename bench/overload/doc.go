//go:build linux

// Overload measures Sema and etcd with thousands of busy clients, and Sema's recovery from faults under that load.
// It writes docs/overload.md, which describes the method. Run it in the bench directory:
//
//	go run ./overload          # everything, about 10 minutes
//	go run ./overload -render  # regenerate the page from overload.json
//
// A run with flags that change the measurement only prints its results, unless -out is set:
//
//	go run ./overload -cases sweep -systems grpc -clients 6400 -profile profiles  # one point, 10 to 25 s
//	go run ./overload -cases kill,majority -semanode BINARY -logs
//
// A missed goal is a result, and the exit code is still 0. It is 1 if a measurement could not be taken. After an
// interrupt, overload prints the results so far and does not write the page.
//
// main.go and options.go implement the command, and plan.go orders the measurements. testbed.go starts a cluster and
// its load, sweep.go and recovery.go measure it, and usage.go reads CPU time, memory and profiles. timeline.go computes
// rates and latencies, and goals.go evaluates them. tables.go and document.go write the results. Package busy has the
// clients.
package main
