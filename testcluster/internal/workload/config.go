// Package workload simulates the applications of a chaos run. Its workers use locks through the Go
// client, over HTTP or through a Redis gateway, and record every call in a history.
package workload

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/testcluster/internal/feature"
)

// Config configures workers. testcluster.Workload documents most fields. Defaults are already applied.
type Config struct {
	Features feature.Set // the lock options and operations that workers use

	Clients     int
	Workers     int
	HTTPWorkers int
	Semaphores  int
	Think       time.Duration
	Timeout     time.Duration
	Extreme     bool
	Locks       int
	LockTimeout time.Duration
	Idle        bool

	private string // if set, replaces NamePrefix, so that no other worker uses the names
}

// NamePrefix is the prefix of the lock names that workers use.
const NamePrefix = "s"

// Name returns the name of the ith semaphore, counting from 0.
func (w Config) Name(i int) string {
	name := fmt.Sprint(cmp.Or(w.private, NamePrefix), i+1)
	if w.Extreme {
		return Padded(name, sema.MaxNameBytes)
	}
	return name
}

// Terms returns the lock options from which each acquire draws one.
func (w Config) Terms() []sema.Terms {
	timeout := w.Timeout
	unused := func(t sema.Terms) bool { return !w.Features.Has(feature.Of(t)) }
	if w.Extreme {
		return slices.DeleteFunc(extremeTerms(timeout), unused)
	}
	all := []sema.Terms{{Shared: true}, {Shared: true}, {Shared: true, Weight: 2},
		{Permits: 2}, {Permits: 3}, {Permits: 3, Weight: 2}, {Permits: 8, Weight: 3},
		{AtLeast: timeout}, {Permits: 3, AtLeast: 2 * timeout}, {Shared: true, AtLeast: timeout / 2},
		{Permits: 4, Weight: 2, AtLeast: timeout / 2}, {Shared: true, Weight: 2, AtLeast: timeout}}
	all = slices.DeleteFunc(all, unused)
	return append(all, make([]sema.Terms, max(1, len(all)))...)
}
