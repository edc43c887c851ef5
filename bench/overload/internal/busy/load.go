//go:build linux

package busy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Time is a wall-clock time since the Unix epoch. Unlike Go's monotonic clock, it can be compared between processes
// and with the time of a grant.
type Time = time.Duration

// Now returns the current time.
func Now() Time { return Time(time.Now().UnixNano()) }

// Cycle is one acquire and one release, including all failed tries.
type Cycle struct {
	Client       int
	Began, Ended Time // Ended is 0 if the cycle is unfinished
}

// Grant is a successful acquire.
type Grant struct {
	Created  Time // by the leader
	Received Time // by the client
}

// Record is what the busy clients have done during some time.
type Record struct {
	Until      Time // the end of that time
	Completed  []Cycle
	Unfinished []Cycle        // one for each client
	Grants     []Grant        // only over gRPC
	Errors     map[string]int // number of failed tries, by message
}

// numbers matches the parts of an error message that differ between clients, such as ports and lock names.
var numbers = regexp.MustCompile(`\b\d[\d.:]*`)

// Load is a set of processes that run busy clients. It is not safe for concurrent use.
type Load struct {
	Processes []*Process

	shared                   *shared
	unmap                    func() error // nil after Stop
	cycles, grants, failures cursor
	current                  []Cycle // by client
}

// StartLoad starts processes that have no clients yet. If paced is set, each process starts clients only as fast as its
// own CPU time allows. The caller must call Stop.
func StartLoad(ctx context.Context, target Target, processes int, paced bool) (*Load, error) {
	fd, err := unix.MemfdCreate("load", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create shared memory: %w", err)
	}
	f := os.NewFile(uintptr(fd), fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd))
	defer f.Close() // each process has mapped it by the time it is ready
	l := new(Load)
	if l.shared, l.unmap, err = mapShared(f); err != nil {
		return nil, err
	}
	for i := range processes {
		p, err := start(ctx, childConfig{Target: target, Shared: f.Name(), Index: i, Processes: processes, Paced: paced})
		if err != nil {
			return nil, errors.Join(err, l.Stop())
		}
		l.Processes = append(l.Processes, p)
	}
	return l, nil
}

// GrowTo starts clients in one burst until there are n. It does not wait for them. Their first cycles begin now, and
// so include the time to connect.
func (l *Load) GrowTo(n int) {
	for now := Now(); len(l.current) < n; {
		l.current = append(l.current, Cycle{Client: len(l.current), Began: now})
	}
	l.shared.clients.Store(int64(len(l.current)))
}

// Take returns the record since the previous call. It fails if a process has exited.
func (l *Load) Take() (Record, error) {
	for _, p := range l.Processes {
		if err := p.Err(); err != nil {
			return Record{}, fmt.Errorf("load process: %w", err)
		}
	}
	r := Record{Until: Now(), Errors: make(map[string]int)}
	completions, errCycles := l.shared.cycles.read(&l.cycles)
	grants, errGrants := l.shared.grants.read(&l.grants)
	failures, errFailures := l.shared.failures.read(&l.failures)
	for _, c := range completions {
		r.Completed = append(r.Completed, Cycle{Client: c.client, Began: l.current[c.client].Began, Ended: c.at})
		l.current[c.client].Began = c.at
	}
	for _, m := range failures {
		r.Errors[string(numbers.ReplaceAll(bytes.TrimRight(m[:], "\x00"), []byte("N")))]++
	}
	r.Unfinished = slices.Clone(l.current)
	r.Grants = grants
	return r, errors.Join(errCycles, errGrants, errFailures)
}

// Stop kills the processes. It is idempotent, and no other method may be called after it.
func (l *Load) Stop() (err error) {
	for _, p := range l.Processes {
		err = errors.Join(err, p.Kill())
	}
	if l.unmap != nil {
		err = errors.Join(err, l.unmap())
		l.shared = nil
		l.unmap = nil
	}
	return err
}
