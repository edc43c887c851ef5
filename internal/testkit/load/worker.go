package load

import (
	"context"
	"errors"
	"fmt"
	"time"
)

var (
	// errHeld means that an acquire was rejected, which is expected in [Poll].
	errHeld = errors.New("acquire: held by another client")
	// errNotHeld means that an acquire succeeded although another client should hold the lock.
	errNotHeld = errors.New("acquire: granted although another client holds the lock")
)

// Without a rate, a worker backs off exponentially after errors. Otherwise it would send a million
// requests per second to a service that is down.
const (
	firstPause   = time.Millisecond
	longestPause = 500 * time.Millisecond
)

// hold tracks a lock that a worker holds or may hold.
type hold struct {
	name    string
	held    bool // known to be held
	mayHold bool // possibly held, so it must be released
}

// worker runs units sequentially in its own goroutine.
type worker struct {
	run      *run
	locker   Locker
	units    []unit
	nextUnit int
	rec      *recorder // may be shared with other workers

	own    hold // Cycle
	kept   hold // Touch
	shared hold // Handoff, Poll
}

// acquire tries to acquire h. It returns errHeld if another client holds it.
func (w *worker) acquire(ctx context.Context, h *hold) error {
	if h.mayHold { // the last operation on it failed
		if err := w.release(ctx, h); err != nil {
			return err
		}
	}
	h.mayHold = true
	ok, err := w.locker.TryAcquire(ctx, h.name)
	switch {
	case err != nil:
		h.mayHold = !errors.Is(err, errors.ErrUnsupported)
		return fmt.Errorf("acquire: %w", err)
	case !ok:
		h.mayHold = false
		return errHeld
	}
	h.held = true
	return nil
}

// wait acquires h, however long it takes.
func (w *worker) wait(ctx context.Context, h *hold) error {
	if h.mayHold {
		if err := w.release(ctx, h); err != nil {
			return err
		}
	}
	h.mayHold = true
	err := w.locker.Lock(ctx, h.name)
	if err != nil {
		h.mayHold = !errors.Is(err, errors.ErrUnsupported)
		return fmt.Errorf("lock: %w", err)
	}
	h.held = true
	return nil
}

func (w *worker) release(ctx context.Context, h *hold) error {
	h.held = false
	if err := w.locker.Release(ctx, h.name); err != nil {
		return fmt.Errorf("release: %w", err)
	}
	h.mayHold = false
	return nil
}

// holdShared acquires the shared semaphore for the whole run.
func (w *worker) holdShared(ctx context.Context) error {
	err := w.wait(ctx, &w.shared)
	if errors.Is(err, errors.ErrUnsupported) {
		err = w.acquire(ctx, &w.shared)
	}
	return err
}

// cleanUp releases every lock that the worker holds or may hold.
func (w *worker) cleanUp(ctx context.Context) error {
	var errs []error
	for _, h := range []*hold{&w.own, &w.kept, &w.shared} {
		if h.mayHold {
			if err := w.release(ctx, h); err != nil {
				errs = append(errs, fmt.Errorf("%q: %w", h.name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// work runs units until the run stops.
func (w *worker) work() {
	pause := firstPause
	for {
		began, ok := w.next()
		if !ok {
			return
		}
		switch {
		case w.doUnit(began):
			pause = firstPause
		case w.run.pacer == nil:
			select {
			case <-time.After(pause):
			case <-w.run.stop:
			}
			pause = min(2*pause, longestPause)
		}
	}
}

// doUnit runs one unit, whose latency counts from began. It returns false if the unit failed.
func (w *worker) doUnit(began time.Duration) bool {
	do := w.units[w.nextUnit]
	w.nextUnit = (w.nextUnit + 1) % len(w.units)
	end, err := do(w, w.run.unitCtx)
	now := w.run.now()
	switch {
	case err == nil:
		w.rec.finished(w.run, began, end, now)
	case errors.Is(err, errors.ErrUnsupported):
		w.run.fail(err)
	case w.run.unitCtx.Err() != nil:
		w.rec.cutOff(w.run, began, now, err)
	default:
		w.rec.failed(w.run, now, err)
	}
	return err == nil
}

// next waits until the next unit is due, and returns the time from which its latency counts. It
// returns false when the run stops.
func (w *worker) next() (time.Duration, bool) {
	if p := w.run.pacer; p != nil {
		select {
		case due := <-p.due:
			return due, true
		case <-w.run.stop:
			return 0, false
		}
	}
	select {
	case <-w.run.stop:
		return 0, false
	default:
		return w.run.now(), true
	}
}
