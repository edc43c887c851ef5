package leader

import (
	"sync"
	"time"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/server/host"
)

const (
	// ClockTick is the interval at which the leader reads its clock.
	ClockTick = 100 * time.Millisecond
	// A tick that is late by more than pauseLimit means that the process or its machine was paused.
	pauseLimit = time.Second
	// pauseGrace is how long nothing expires after a pause, so that renewals waiting in sockets and
	// queues are processed first.
	pauseGrace = 2 * time.Second
)

// clock measures cluster time during one term. It starts at the state machine's clock and advances with
// the host's raw clock. Clients also measure their leases with a raw clock, because clocks slewed by
// NTP could differ by 20%. While the machine is suspended, the raw clock and cluster time stop, so
// locks can last longer than their TTL but never shorter.
type clock struct {
	base    fsm.Time
	machine host.Clock
	start   time.Duration // on the host's raw clock

	mu        sync.Mutex
	lastTick  time.Duration // since start
	graceEnds time.Duration // since start
}

func newClock(base fsm.Time, machine host.Clock) *clock {
	c := &clock{base: base, machine: machine}
	c.start = c.raw()
	return c
}

func (c *clock) raw() time.Duration {
	if failpoint.On(failpoint.SlewedClock) {
		return c.machine.Monotonic()
	}
	return c.machine.Raw()
}

func (c *clock) elapsed() time.Duration { return c.raw() - c.start }

// now returns cluster time.
func (c *clock) now() fsm.Time { return c.base.Add(c.elapsed()) }

// nowAndWall returns cluster time and the wall-clock time of the same moment. If the thread stalls between the two
// readings, it repeats them, because the state machine would take the difference for a step of the wall clock.
func (c *clock) nowAndWall() (now fsm.Time, wall time.Time) {
	const maxGap, maxReadings = 10 * time.Millisecond, 3
	for range maxReadings {
		now = c.now()
		wall = c.machine.Wall()
		if c.now() <= now.Add(maxGap) {
			break
		}
	}
	return now, wall
}

// mayExpire reports whether expired locks may be reclaimed now. It returns false for pauseGrace after a
// pause, which it can detect because watchDeadlines calls it every ClockTick. A slow first commit of the
// term counts as a pause too, because the leader accepts no renewals until then.
func (c *clock) mayExpire() bool {
	now := c.elapsed()
	c.mu.Lock()
	defer c.mu.Unlock()
	if now-c.lastTick > ClockTick+pauseLimit {
		c.graceEnds = now + pauseGrace
	}
	c.lastTick = now
	return now >= c.graceEnds
}

// MayExpire reports whether the leader reclaims expired locks now. It does not for a while after a pause.
func (l *Leader) MayExpire() bool { return l.clock.mayExpire() }
