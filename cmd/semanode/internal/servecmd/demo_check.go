package servecmd

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// demoCheck verifies the lock's guarantees during the demo. Each critical section reports to it and
// updates the counter of its slot. It never queries the cluster, so the cluster cannot hide a
// violation.
type demoCheck struct {
	began      time.Time
	failedOver chan struct{} // closed when afterKill becomes positive

	mu          sync.Mutex
	slots       []demoSlot // one per permit, so an excess holder must overlap in some slot
	running     int        // sections in progress
	done        int        // completed sections
	overlaps    int        // sections that began while another ran in the same slot
	staleTokens int        // tokens not greater than the previous one in the same slot
	lastEnd     time.Time
	pause       time.Duration // longest time without a running section
	pauseBegan  time.Time
	died        time.Time // when the killed leader had stopped, or zero
	afterKill   int       // completed sections whose lock was requested after that time
}

// demoSlot tracks the sections that run under one permit.
type demoSlot struct {
	// Each section reads counter and writes it back incremented, so overlapping sections would lose an
	// update.
	counter   atomic.Int64
	running   int
	lastToken uint64
}

func newDemoCheck(permits int) *demoCheck {
	now := time.Now()
	return &demoCheck{began: now, failedOver: make(chan struct{}), lastEnd: now, slots: make([]demoSlot, permits)}
}

// enter records that a section begins in slot with the given fencing token. It returns the slot's
// counter.
func (l *demoCheck) enter(slot int, token uint64) *atomic.Int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	in := &l.slots[slot]
	if in.running > 0 {
		l.overlaps++
	}
	if l.running == 0 {
		l.notePause(time.Now())
	}
	in.running++
	l.running++
	if token <= in.lastToken {
		l.staleTokens++
	}
	in.lastToken = token
	return &in.counter
}

// leave records that a section ended, and whether it completed.
func (l *demoCheck) leave(slot int, done bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.slots[slot].running--
	l.running--
	l.lastEnd = time.Now()
	if done {
		l.done++
	}
}

// notePause records the time since the last section if it is the longest so far. The caller holds mu.
func (l *demoCheck) notePause(now time.Time) {
	if pause := now.Sub(l.lastEnd); pause > l.pause {
		l.pause = pause
		l.pauseBegan = l.lastEnd
	}
}

func (l *demoCheck) sections() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.done
}

// leaderDied records that the leader was killed and has stopped.
func (l *demoCheck) leaderDied() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.died = time.Now()
}

func (l *demoCheck) leaderIsDead() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.died.IsZero()
}

// completedAfterKill records that the lock of a completed section was requested after the leader's death.
func (l *demoCheck) completedAfterKill() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.afterKill++
	if l.afterKill == 1 {
		close(l.failedOver)
	}
}

// errDemo is returned if a check failed. The summary has the details.
var errDemo = errors.New("a check failed: see FAIL above")

// summary prints the results and returns an error if a check failed. No section may be running.
// A missing failover is a failure unless the user interrupted the demo.
func (l *demoCheck) summary(out io.Writer, interrupted bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.notePause(now)
	number := int64(0)
	for i := range l.slots {
		number += l.slots[i].counter.Load()
	}
	when := fmt.Sprintf("%.1fs after the start", l.pauseBegan.Sub(l.began).Seconds())
	if !l.died.IsZero() && l.pauseBegan.Before(l.died.Add(time.Second)) && l.pauseBegan.Add(l.pause).After(l.died) {
		when = "during the failover"
	}
	failed := false
	check := func(ok bool, format string, args ...any) {
		result := "ok  "
		if !ok {
			result = "FAIL"
			failed = true
		}
		fmt.Fprintf(out, "  %s  %s\n", result, fmt.Sprintf(format, args...))
	}
	fmt.Fprintf(out, "\nResults after %.1fs:\n\n", now.Sub(l.began).Seconds())
	stoppedByUser := interrupted && l.done > 0
	switch {
	case l.died.IsZero():
		check(stoppedByUser, "%d critical sections ran; stopped before the leader was killed", l.done)
	case l.afterKill == 0:
		check(stoppedByUser, "%d critical sections ran; stopped before a new leader's first grant", l.done)
	default:
		check(true, "%d critical sections ran, %d requested after the leader was killed", l.done, l.afterKill)
	}
	if permits := len(l.slots); permits == 1 {
		check(l.overlaps == 0, "mutual exclusion: %d critical sections overlapped", l.overlaps)
	} else {
		check(l.overlaps == 0, "at most %d concurrent holders: %d critical sections overlapped in a slot", permits, l.overlaps)
	}
	check(number == int64(l.done), "no lost updates: %d increments, counter at %d", l.done, number)
	check(l.staleTokens == 0, "fencing tokens increased: %d out of order", l.staleTokens)
	fmt.Fprintf(out, "        the longest pause was %v, %s\n", roundDuration(l.pause), when)
	if failed {
		return errDemo
	}
	return nil
}
