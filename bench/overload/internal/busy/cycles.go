//go:build linux

package busy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// pollInterval is how often a load process checks whether to start more clients.
const pollInterval = 20 * time.Millisecond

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
	go func() {
		for next := cfg.Index; Sleep(ctx, pollInterval) == nil; {
			burst := make(chan struct{}) // running clients would delay this loop for many seconds
			for ; next < int(s.clients.Load()); next += cfg.Processes {
				go func(id int) {
					<-burst
					s.runClient(ctx, cfg.Target, id)
				}(next)
			}
			close(burst)
		}
	}()
	return nil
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
