// Package workload simulates the applications of a chaos run. Its workers use locks through the Go
// client or over HTTP, and record every call in a history.
package workload

import (
	"fmt"
	"time"

	"github.com/semanode/sema"
)

// Config has the fields of testcluster.Workload, which documents them. Defaults are already applied.
type Config struct {
	Clients     int
	Workers     int
	HTTPWorkers int
	Semaphores  int
	Think       time.Duration
	Timeout     time.Duration
	Exclusive   bool
	MultiLocks  bool
	Cutoffs     bool
	Extreme     bool
	Locks       int
	LockTimeout time.Duration
	Idle        bool
}

// namePrefix is the prefix of the lock names that workers use.
const namePrefix = "s"

// Name returns the name of the ith semaphore, counting from 0.
func (w Config) Name(i int) string {
	name := fmt.Sprint(namePrefix, i+1)
	if w.Extreme {
		return Padded(name, sema.MaxNameBytes)
	}
	return name
}

// Terms returns the lock options from which each acquire draws one.
func (w Config) Terms() []sema.Terms {
	if w.Exclusive {
		return []sema.Terms{{}}
	}
	timeout := w.Timeout
	if w.Extreme {
		return extremeTerms(timeout)
	}
	all := []sema.Terms{{Shared: true}, {Shared: true}, {Shared: true, Weight: 2},
		{Permits: 2}, {Permits: 3}, {Permits: 3, Weight: 2}, {Permits: 8, Weight: 3},
		{AtLeast: timeout}, {Permits: 3, AtLeast: 2 * timeout}, {Shared: true, AtLeast: timeout / 2}}
	return append(all, make([]sema.Terms, len(all))...)
}
