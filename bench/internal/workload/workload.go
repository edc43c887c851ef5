// Package workload defines the cases that the benchmark measures. A case combines a mode of load,
// an arrangement of clients and a number of workers. Systems are compared only within one case.
package workload

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema/internal/testkit/load"
)

// These modes extend those of package load. As in [load.Handoff], workers wait for their locks.
const (
	// Permits lets AtATime workers hold a semaphore concurrently.
	Permits load.Mode = "permits"
	// Readers lets all workers share a read lock, and adds one worker that takes the write lock.
	Readers load.Mode = "readers"
	// Transfers locks two random names out of 1,000, like the accounts of a bank transfer.
	Transfers load.Mode = "transfers"
	// HotTransfers is Transfers with 10 names.
	HotTransfers load.Mode = "transfers-hot"
)

const (
	AtATime = 8 // permit limit in mode Permits
	Writer  = 0 // index of the writer in mode Readers
)

// Modes returns all modes.
func Modes() []load.Mode {
	return []load.Mode{load.Cycle, load.Handoff, load.Poll, Permits, Readers, Transfers, HotTransfers}
}

// Clients describes how workers connect to a system.
type Clients string

const (
	// Shared is one native client for all workers, like the goroutines of one process.
	Shared Clients = "shared"
	// PerWorker is a native client and a connection for each worker, all in one process.
	PerWorker Clients = "each"
	// TLS is PerWorker with mutual TLS, both for clients and between nodes.
	TLS Clients = "tls"
	// HTTP is an HTTP/1.1 connection to the leader for each worker.
	HTTP Clients = "http"
	// HTTPFollower is an HTTP/1.1 connection to one follower for each worker.
	HTTPFollower Clients = "http-follower"
	// Redsync is the redsync library with a connection for each worker. Sema serves it through one Redis gateway.
	Redsync Clients = "redsync"
	// Processes is a process with its own native client for each worker.
	Processes Clients = "processes"

	// These use the Python and TypeScript clients, and redis-py and redlock for Redis. Threads and tasks
	// share one client.
	PythonThreads   Clients = "python-threads"
	PythonProcesses Clients = "python-processes"
	PythonTasks     Clients = "python-tasks"
	TypeScript      Clients = "typescript"

	// Java is threads that share one Java client: Sema's, Curator for ZooKeeper, or Redisson for Redis.
	Java Clients = "java"
)

// maxProcesses limits the workers of the arrangements that start a process for each.
const maxProcesses = 1024

// Arrangements returns all values of Clients.
func Arrangements() []Clients {
	return []Clients{Shared, PerWorker, TLS, HTTP, HTTPFollower, Redsync, Processes, PythonThreads, PythonProcesses, PythonTasks, TypeScript, Java}
}

// Language returns the language of the workers.
func (c Clients) Language() string {
	switch c {
	case PythonThreads, PythonProcesses, PythonTasks:
		return "Python"
	case TypeScript:
		return "TypeScript"
	case Java:
		return "Java"
	}
	return "Go"
}

// External reports whether the workers run outside the benchmark's own process.
func (c Clients) External() bool { return c == Processes || c.Language() != "Go" }

// OverHTTP reports whether the workers use HTTP instead of a native client.
func (c Clients) OverHTTP() bool { return c == HTTP || c == HTTPFollower }

// modes returns the modes that the clients support.
func (c Clients) modes() []load.Mode {
	switch {
	case c == Java:
		return []load.Mode{load.Cycle, load.Handoff}
	case c.OverHTTP(), c.External(), c == Redsync:
		return []load.Mode{load.Cycle}
	}
	return Modes()
}

// Count returns the number of clients that the workers use.
func (c Clients) Count(workers int) int {
	if c == Shared {
		return 1
	}
	return workers
}

// Case is one workload that runs against every system.
type Case struct {
	Mode    load.Mode
	Clients Clients
	Workers int
}

// String returns the form that [ParseCase] accepts, such as "cycle/each/64".
func (c Case) String() string { return fmt.Sprintf("%s/%s/%d", c.Mode, c.Clients, c.Workers) }

// ParseCase parses MODE/CLIENTS/WORKERS.
func ParseCase(text string) (Case, error) {
	parts := strings.Split(text, "/")
	if len(parts) != 3 {
		return Case{}, fmt.Errorf("invalid case %q: want MODE/CLIENTS/WORKERS, such as cycle/each/64", text)
	}
	workers, err := strconv.Atoi(parts[2])
	c := Case{load.Mode(parts[0]), Clients(parts[1]), workers}
	switch {
	case !slices.Contains(Modes(), c.Mode):
		return Case{}, fmt.Errorf("invalid case %q: want a mode from %v", text, Modes())
	case !slices.Contains(Arrangements(), c.Clients):
		return Case{}, fmt.Errorf("invalid case %q: want clients from %v", text, Arrangements())
	case err != nil || workers < 1 || workers > load.MaxWorkers:
		return Case{}, fmt.Errorf("invalid case %q: want 1 to %d workers", text, load.MaxWorkers)
	case (c.Clients == Processes || c.Clients == PythonProcesses) && workers > maxProcesses:
		return Case{}, fmt.Errorf("invalid case %q: want at most %d processes", text, maxProcesses)
	case !slices.Contains(c.Clients.modes(), c.Mode):
		return Case{}, fmt.Errorf("invalid case %q: %s supports only the modes %v", text, c.Clients, c.Clients.modes())
	}
	return c, nil
}

// Accounts returns the number of names from which a transfer chooses two, or 0 if c has no transfers.
func (c Case) Accounts() int {
	switch c.Mode {
	case Transfers:
		return 1000
	case HotTransfers:
		return 10
	}
	return 0
}

// Load returns the mode and the number of workers to pass to [load.Run].
func (c Case) Load() (load.Mode, int) {
	switch c.Mode {
	case Permits, Transfers, HotTransfers:
		return load.Handoff, c.Workers
	case Readers:
		return load.Handoff, c.Workers + 1
	}
	return c.Mode, c.Workers
}
