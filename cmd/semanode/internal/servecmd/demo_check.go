package servecmd

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// demoCheck finds out whether the demo's semaphore kept its promises. Each critical section works
// on the counter of its slot and reports to it. It does not ask the cluster, so that the cluster cannot
// hide a fault.
type demoCheck struct {
	began time.Time

	mu          sync.Mutex
	slots       []demoSlot // one for each that may work at once, so more would have to share one
	running     int        // sections that are running
	done        int        // sections that ran to their end
	overlaps    int        // times that a section began while another ran in the same slot
	firstToken  uint64
	lastToken   uint64
	staleTokens int // tokens that were not above the one before in the same slot
	lastEnd     time.Time
	pause       time.Duration // the longest without a section
	pauseBegan  time.Time
	died        time.Time // when the leader was killed; zero before that
	doneBefore  int       // done when the leader was killed
}

// demoSlot is a place for one section at a time.
type demoSlot struct {
	// counter is read, and written back one higher, by every section. Two sections at
	// once would lose an update.
	counter   *atomic.Int64
	running   int
	lastToken uint64
}

func newDemoCheck(permits int) *demoCheck {
	now := time.Now()
	l := &demoCheck{began: now, lastEnd: now, slots: make([]demoSlot, permits)}
	for i := range l.slots {
		l.slots[i].counter = new(atomic.Int64)
	}
	return l
}

// enter notes that a section begins in a slot, under this token. It returns the slot's counter.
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
	if l.firstToken == 0 {
		l.firstToken = token
	}
	if token <= in.lastToken {
		l.staleTokens++
	}
	in.lastToken, l.lastToken = token, token
	return in.counter
}

// leave notes that a section ended, and whether it ran to its end.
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

// notePause records the time since the last section, if no pause was longer. The caller holds mu.
func (l *demoCheck) notePause(now time.Time) {
	if pause := now.Sub(l.lastEnd); pause > l.pause {
		l.pause, l.pauseBegan = pause, l.lastEnd
	}
}

func (l *demoCheck) sections() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.done
}

// leaderDied notes that the leader is killed now.
func (l *demoCheck) leaderDied() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.died, l.doneBefore = time.Now(), l.done
}

// errDemo is the error if a check failed. The summary says which.
var errDemo = errors.New("a check failed: see FAIL above")

// summary prints what was found, and returns an error if a check failed. All sections have ended.
func (l *demoCheck) summary(out io.Writer) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.notePause(now)
	number, after := int64(0), l.done-l.doneBefore
	for _, slot := range l.slots {
		number += slot.counter.Load()
	}
	when := fmt.Sprintf("%.1fs after the start", l.pauseBegan.Sub(l.began).Seconds())
	if !l.died.IsZero() && l.pauseBegan.Before(l.died.Add(time.Second)) && l.pauseBegan.Add(l.pause).After(l.died) {
		when = "during the failover"
	}
	failed := false
	check := func(ok bool, format string, args ...any) {
		verdict := "ok  "
		if !ok {
			verdict, failed = "FAIL", true
		}
		fmt.Fprintf(out, "  %s  %s\n", verdict, fmt.Sprintf(format, args...))
	}
	fmt.Fprintf(out, "\nResults after %.1fs:\n\n", now.Sub(l.began).Seconds())
	if l.died.IsZero() {
		check(l.done > 0, "%d critical sections ran; the demo stopped before the leader was killed", l.done)
	} else {
		check(l.doneBefore > 0 && after > 0, "%d critical sections ran, %d of them after the leader was killed", l.done, after)
	}
	if permits := len(l.slots); permits == 1 {
		check(l.overlaps == 0, "mutual exclusion: %d critical sections overlapped", l.overlaps)
	} else {
		check(l.overlaps == 0, "at most %d concurrent holders: %d critical sections overlapped in a slot", permits, l.overlaps)
	}
	check(number == int64(l.done), "no lost updates: %d increments, counter at %d", l.done, number)
	check(l.staleTokens == 0, "fencing tokens increased from %d to %d: %d out of order", l.firstToken, l.lastToken, l.staleTokens)
	fmt.Fprintf(out, "        the longest pause between critical sections was %v, %s\n", short(l.pause), when)
	if failed {
		return errDemo
	}
	return nil
}
