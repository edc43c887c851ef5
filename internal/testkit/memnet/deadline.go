package memnet

import (
	"os"
	"sync"
	"time"
)

// abortableMutex lets one goroutine at a time read, or write, as a socket does. So only one waits
// for a stream's signal, and the data of one Write arrives together.
type abortableMutex chan struct{}

// lock reports false if the connection was closed before the lock was free.
func (t abortableMutex) lock(closed <-chan struct{}) bool {
	select {
	case t <- struct{}{}:
		return true
	case <-closed:
		return false
	}
}

func (t abortableMutex) unlock() { <-t }

// deadline is when a read or write fails with a timeout; zero means never.
type deadline struct {
	mu sync.Mutex
	at time.Time
}

// set reports whether the deadline is sooner than before. Only then must a waiting goroutine be
// woken: otherwise it wakes at the old deadline, and finds the new one.
func (d *deadline) set(t time.Time) (sooner bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	sooner = !t.IsZero() && (d.at.IsZero() || t.Before(d.at))
	d.at = t
	return sooner
}

func (d *deadline) get() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.at
}

func (d *deadline) passed() error {
	if at := d.get(); !at.IsZero() && !at.After(time.Now()) {
		return os.ErrDeadlineExceeded
	}
	return nil
}

// wait returns when it is time to try again: after a signal on changed, at the deadline, or at due,
// unless that is zero.
func (d *deadline) wait(changed <-chan struct{}, due time.Time) {
	until := d.get()
	dueFirst := !due.IsZero() && due.Before(until)
	if until.IsZero() || dueFirst {
		until = due
	}
	var over <-chan time.Time
	if !until.IsZero() {
		timer := time.NewTimer(time.Until(until))
		defer timer.Stop()
		over = timer.C
	}
	select {
	case <-changed:
	case <-over:
	}
}
