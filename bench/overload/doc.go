//go:build linux

// Overload measures Sema and etcd with thousands of busy clients, which arrive in steps or in one jump, and Sema's
// recovery from faults under that load. It writes bench/reports/overload.md, which describes the method. Run it in the bench
// directory:
//
//	go run ./overload          # everything, about 15 minutes
//	go run ./overload -render  # regenerate the page from overload.json
//
// A run with flags that change the measurement only prints its results, unless -out is set:
//
//	go run ./overload -cases sweep -systems grpc -clients 6400 -profile profiles  # one point, 10 to 25 s
//	go run ./overload -cases kill,majority -semanode BINARY -logs
//	go run ./overload -cases jump,jump-kill -systems grpc -tls mutual -runs 5 -log-dir logs
//	go run ./overload -runs 2 -grpc-tls-runs 5 -out reports/overload.md  # the page, with more jumps
//
// In a jump, -profile takes consecutive profiles of each process, numbered from 1. The first begins just before the
// burst, and the roles in the file names are those at that time.
//
// A missed goal is a result, and the exit code is still 0. It is 1 if a measurement could not be taken. After an
// interrupt, overload prints the results so far and does not write the page.
//
// # Clients
//
// After an error, a client waits for a random time, up to a limit that doubles from 0.1 s to 1.6 s.
//
//   - gRPC: the Go client with default settings and all three endpoints. A third of the clients start at each node.
//   - HTTP: Go's HTTP client, with a random idempotency key for each acquire. A third of the clients use each node. A
//     client obeys Retry-After, and moves to the next node after a network error, a 5xx status or 10 s without a response.
//   - Gateway: redsync on go-redis through one gateway. The settings are the defaults, except for a pool of one
//     connection, a timeout of 10 s for an acquire, and the same value for all tries of an acquire.
//   - etcd: the Go client with default settings and one lease, connected to the leader. A transaction creates the key,
//     and a delete releases it without checking the owner.
//
// The holders use the same protocol as the busy clients. In Sema's jumps, python/bench/holders.py and
// typescript/bench/holders.js hold further locks with the packages of this checkout. A language is skipped if its
// program does not start.
//
// # Files
//
// main.go and options.go implement the command, and plan.go orders the measurements. testbed.go starts a cluster and
// its load, and scripts.go adds the holders in other languages. sweep.go, jump.go and recovery.go measure it. usage.go
// reads CPU time, memory and profiles, and logs.go the nodes' logs. timeline.go computes rates and latencies, and
// goals.go evaluates them. tables.go and document.go write the results. Package busy has the clients.
package main
