package load

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Mode selects the operation that each worker repeats.
type Mode string

const (
	// Cycle acquires and releases the worker's own lock.
	Cycle Mode = "cycle"
	// Handoff waits for a lock that all workers contend for, and releases it immediately. The latency
	// is that of the wait.
	Handoff Mode = "handoff"
	// Poll tries to acquire a lock that another client holds throughout the run. A unit is one rejected
	// acquire.
	Poll Mode = "poll"
	// Touch renews a lock that the worker holds throughout the run.
	Touch Mode = "touch"
	// Mixed repeats ten units: four of Cycle, three of Touch, two of Poll, and one read of the polled
	// lock.
	Mixed Mode = "mixed"
)

// Modes returns all modes.
func Modes() []Mode { return []Mode{Cycle, Handoff, Poll, Touch, Mixed} }

// unit performs one operation and returns the time at which its latency ends.
type unit func(w *worker, ctx context.Context) (time.Duration, error)

// units are the units that a worker repeats, in order.
var units = map[Mode][]unit{
	Cycle:   {cycle},
	Handoff: {handOff},
	Poll:    {poll},
	Touch:   {touch},
	Mixed:   {cycle, touch, cycle, poll, cycle, touch, get, cycle, touch, poll},
}

// holdsOwn reports whether each worker holds its own lock throughout the run.
func (m Mode) holdsOwn() bool { return m == Touch || m == Mixed }

// holdsShared reports whether an extra client holds the shared lock throughout the run.
func (m Mode) holdsShared() bool { return m == Poll || m == Mixed }

func cycle(w *worker, ctx context.Context) (time.Duration, error) {
	if err := w.acquire(ctx, &w.own); err != nil {
		return 0, err
	}
	err := w.release(ctx, &w.own)
	return w.run.now(), err
}

func handOff(w *worker, ctx context.Context) (time.Duration, error) {
	if err := w.wait(ctx, &w.shared); err != nil {
		return 0, err
	}
	granted := w.run.now()
	return granted, w.release(ctx, &w.shared)
}

func poll(w *worker, ctx context.Context) (time.Duration, error) {
	err := w.acquire(ctx, &w.shared)
	end := w.run.now()
	switch {
	case errors.Is(err, errHeld):
		return end, nil
	case err != nil:
		return 0, err
	}
	return 0, errors.Join(errNotHeld, w.release(ctx, &w.shared))
}

func touch(w *worker, ctx context.Context) (time.Duration, error) {
	if !w.kept.held { // the last renewal failed, so the lock is lost
		if err := w.acquire(ctx, &w.kept); err != nil {
			return 0, err
		}
	}
	if err := w.locker.Touch(ctx, w.kept.name); err != nil {
		w.kept.held = false
		return 0, fmt.Errorf("touch: %w", err)
	}
	return w.run.now(), nil
}

func get(w *worker, ctx context.Context) (time.Duration, error) {
	if err := w.locker.Get(ctx, w.shared.name); err != nil {
		return 0, fmt.Errorf("get: %w", err)
	}
	return w.run.now(), nil
}
