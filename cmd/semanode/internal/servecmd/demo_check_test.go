package servecmd

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// A real cluster never violates its guarantees, so this test simulates the violations.
func TestDemoCheckDetectsViolations(t *testing.T) {
	t.Parallel()
	section := func(l *demoCheck, token uint64) {
		l.enter(0, token).Add(1)
		l.leave(0, true)
	}
	for _, tc := range []struct {
		name string
		do   func(l *demoCheck)
		want string // expected failure line
	}{
		{"no violation", func(*demoCheck) {}, ""},
		{"overlap", func(l *demoCheck) {
			counter := l.enter(0, 7)
			section(l, 8)
			counter.Add(1)
			l.leave(0, true)
		}, "FAIL  mutual exclusion: 1 critical sections overlapped"},
		{"lost update", func(l *demoCheck) {
			section(l, 7)
			l.slots[0].counter.Add(-1)
		}, "FAIL  no lost updates: 3 increments, counter at 2"},
		{"decreasing token", func(l *demoCheck) { section(l, 1) }, "FAIL  fencing tokens increased: 1 out of order"},
		{"repeated token", func(l *demoCheck) { section(l, 6) }, "FAIL  fencing tokens increased: 1 out of order"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			l := newDemoCheck(1)
			section(l, 5)
			l.leaderDied()
			section(l, 6)
			l.completedAfterKill()
			tc.do(l)
			var out strings.Builder
			err := l.summary(&out, false)
			if failed := tc.want != ""; errors.Is(err, errDemo) != failed {
				t.Errorf("summary: got %v, want failure %v", err, failed)
			}
			expectContains(t, out.String(), tc.want)
			if strings.Count(out.String(), "FAIL") > 1 {
				t.Errorf("got more than one failure:\n%s", out.String())
			}
		})
	}
}

func TestDemoCheckKeepsLongestPause(t *testing.T) {
	t.Parallel()
	start := time.Now()
	l := &demoCheck{began: start, lastEnd: start.Add(3 * time.Second)}
	l.notePause(start.Add(5 * time.Second)) // a pause from 3 to 5 s
	l.lastEnd = start.Add(6 * time.Second)
	l.notePause(start.Add(7 * time.Second)) // a shorter pause
	if l.pause != 2*time.Second || !l.pauseBegan.Equal(start.Add(3*time.Second)) {
		t.Errorf("got a longest pause of %v at %v, want 2s at 3s", l.pause, l.pauseBegan.Sub(start))
	}
}

// With several permits, sections may run concurrently, each in its own slot.
func TestDemoCheckAllowsOneSectionPerSlot(t *testing.T) {
	t.Parallel()
	l := newDemoCheck(2)
	for slot, token := range []uint64{8, 7} { // they need not start in token order
		l.enter(slot, token).Add(1)
	}
	for slot := range l.slots {
		l.leave(slot, true)
	}
	l.leaderDied()
	l.completedAfterKill()
	var out strings.Builder
	if err := l.summary(&out, false); err != nil {
		t.Errorf("%v:\n%s", err, out.String())
	}
	l.enter(1, 9)
	l.enter(1, 10)
	if err := l.summary(&out, false); !errors.Is(err, errDemo) {
		t.Errorf("overlap in a slot: got %v, want errDemo", err)
	}
	expectContains(t, out.String(), "FAIL  at most 2 concurrent holders: 1 critical sections overlapped in a slot")
}
