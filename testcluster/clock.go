package testcluster

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/host"
	"github.com/semanode/sema/internal/host/gate"
)

// clock simulates the clocks of a machine. They can drift or be slewed, and the wall clock can jump. It
// implements [host.Clock].
type clock struct {
	gate        *gate.Gate
	read, walls atomic.Int64 // reads of an inaccurate monotonic clock and wall clock

	mu        sync.Mutex
	own, rate float64       // in seconds per second: the rate of the hardware, and the factor that NTP applies to it
	raw, ran  counter       // without and with slewing
	wall      time.Duration // how far the wall clock is ahead
}

var _ host.Clock = (*clock)(nil)

func newClock(gate *gate.Gate) *clock {
	began := counter{since: time.Now(), rate: 1}
	return &clock{gate: gate, own: 1, rate: 1, raw: began, ran: began}
}

// counter is a clock that runs at a given rate, in seconds per second.
type counter struct {
	since  time.Time     // when the rate last changed
	before time.Duration // its value at that time
	rate   float64
}

func (c *counter) shows() time.Duration {
	return c.before + time.Duration(float64(time.Since(c.since))*c.rate)
}

func (c *counter) setRate(rate float64) { *c = counter{time.Now(), c.shows(), rate} }

// Raw implements [host.Clock].
func (c *clock) Raw() time.Duration { return c.reading(&c.raw) }

// Monotonic implements [host.Clock].
func (c *clock) Monotonic() time.Duration { return c.reading(&c.ran) }

func (c *clock) reading(of *counter) time.Duration {
	c.gate.Pass(nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.own != 1 || c.rate != 1 {
		c.read.Add(1)
	}
	return of.shows()
}

// Wall implements [host.Clock].
func (c *clock) Wall() time.Time {
	c.gate.Pass(nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wall != 0 {
		c.walls.Add(1)
	}
	return time.Now().Round(0).Add(c.wall)
}

// setOwnRate sets the rate of the hardware, which drives both monotonic clocks, in seconds per second.
func (c *clock) setOwnRate(rate float64) { c.run(func() { c.own = rate }) }

// setRate slews the monotonic clock by a factor, as NTP does. The raw clock is not affected.
func (c *clock) setRate(rate float64) { c.run(func() { c.rate = rate }) }

func (c *clock) run(otherwise func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	otherwise()
	c.raw.setRate(c.own)
	c.ran.setRate(c.own * c.rate)
}

// jump moves the wall clock forward or back.
func (c *clock) jump(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wall += d
}
