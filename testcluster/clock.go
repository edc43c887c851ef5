package testcluster

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/host"
	"github.com/semanode/sema/internal/host/gate"
)

// clock is a machine's clock, which may run fast or slow or be slewed, and whose wall clock
// may be set. It implements [host.Clock].
type clock struct {
	gate        *gate.Gate
	read, walls atomic.Int64 // how often a wrong monotonic clock, or wall clock, was read

	mu        sync.Mutex
	own, rate float64       // in seconds per second: the rate of the machine, and the rate to which a time service slews its clock
	raw, ran  counter       // without and with slewing
	wall      time.Duration // by how much the wall clock is ahead
}

var _ host.Clock = (*clock)(nil)

func newClock(gate *gate.Gate) *clock {
	began := counter{since: time.Now(), rate: 1}
	return &clock{gate: gate, own: 1, rate: 1, raw: began, ran: began}
}

// counter is a clock that runs at a given rate, in seconds per second.
type counter struct {
	since  time.Time     // time of the last change of the rate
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

// setOwnRate sets the rate of the machine, and so of all its clocks, in seconds per second.
func (c *clock) setOwnRate(rate float64) { c.run(func() { c.own = rate }) }

// setRate slews the clock from now on. The raw clock is not affected.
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
