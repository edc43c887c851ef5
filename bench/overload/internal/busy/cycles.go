//go:build linux

package busy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"time"
)

const (
	// pollInterval is how often a load process checks whether to start more clients.
	pollInterval = 20 * time.Millisecond
	// A paced process starts pacedGroup clients at a time, while its goroutines wait less than maxLag for a CPU.
	pacedGroup = 16
	maxLag     = 50 * time.Millisecond
	// loadGCPercent trades the memory of a load process for its CPU time.
	loadGCPercent = 400
)

// startCycles runs one process's share of the busy clients until ctx ends. The memory stays mapped, because the process
// then exits.
func startCycles(ctx context.Context, cfg childConfig) error {
	f, err := os.OpenFile(cfg.Shared, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	s, _, err := mapShared(f)
	if err != nil {
		return err
	}
	debug.SetGCPercent(loadGCPercent)
	go func() {
		for next := cfg.Index; Sleep(ctx, pollInterval) == nil; {
			var ids []int
			for ; next < int(s.clients.Load()); next += cfg.Processes {
				ids = append(ids, next)
			}
			if !cfg.Paced {
				s.startClients(ctx, cfg.Target, ids)
				continue
			}
			for group := range slices.Chunk(ids, pacedGroup) {
				s.startClients(ctx, cfg.Target, group)
				awaitSpareCPU(ctx)
			}
		}
	}()
	return nil
}

// startClients starts clients at the same time.
func (s *shared) startClients(ctx context.Context, target Target, ids []int) {
	burst := make(chan struct{}) // running clients would delay this loop for many seconds
	defer close(burst)
	for _, id := range ids {
		go func() {
			<-burst
			s.runClient(ctx, target, id)
		}()
	}
}

// awaitSpareCPU returns once a goroutine of this process gets a CPU within maxLag, or ctx has ended.
//
// The clients of a real fleet have their own CPUs. Thousands that connect on one core time out while they wait for each
// other, and dial again. Hardly any completes a handshake, so the servers stay idle.
func awaitSpareCPU(ctx context.Context) {
	for {
		began := time.Now()
		time.Sleep(time.Millisecond) // makes the runtime poll the network
		runtime.Gosched()
		if time.Since(began) < maxLag || Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}

func (s *shared) runClient(ctx context.Context, target Target, id int) {
	l, err := newLocker(target, id, fmt.Sprint("busy/", id))
	if err != nil {
		s.fail("connect", err)
		return
	}
	defer l.Close()
	for ctx.Err() == nil {
		if s.cycle(ctx, l) {
			s.cycles.append(completion{id, Now()})
		}
	}
}

// cycle acquires and releases the lock, and retries each step until it succeeds. It returns false if ctx ends or the
// lock was lost before the release.
func (s *shared) cycle(ctx context.Context, l locker) bool {
	err := retry(ctx, func() error {
		created, err := l.acquire(ctx)
		if err != nil {
			s.fail("acquire", err)
		} else if !created.IsZero() {
			s.grants.append(Grant{Created: Time(created.UnixNano()), Received: Now()})
		}
		return err
	})
	if err != nil {
		return false
	}
	retried := false
	lost := false
	err = retry(ctx, func() error {
		switch err := l.release(ctx); {
		case err == nil:
		case !errors.Is(err, errNotHeld):
			s.fail("release", err)
			retried = true
			return err
		case !retried: // otherwise an earlier try may have released the lock
			s.fail("release", err)
			lost = true
		}
		return nil
	})
	return err == nil && !lost
}

func (s *shared) fail(step string, err error) {
	var m message
	copy(m[:], step+": "+err.Error())
	s.failures.append(m)
}
