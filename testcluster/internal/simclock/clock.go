// Package simclock simulates the clocks of a machine in a test cluster.
package simclock

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testkit/gate"
)

// Clock simulates the clocks of a machine. They can drift or be slewed, and the wall clock can jump. It
// implements [host.Clock].
type Clock struct {
	gate                        *gate.Gate
	skewedReads, wrongWallReads atomic.Int64

	mu             sync.Mutex
	hardware, rate float64       // in seconds per second: the rate of the hardware, and the factor that NTP applies to it
	raw, slewed    counter       // without and with slewing
	wall           time.Duration // how far the wall clock is ahead
}

var _ host.Clock = (*Clock)(nil)

// New returns an accurate clock whose reads block while gate is shut.
func New(gate *gate.Gate) *Clock {
	began := counter{since: time.Now(), rate: 1}
	return &Clock{gate: gate, hardware: 1, rate: 1, raw: began, slewed: began}
}

// counter is a clock that runs at a given rate, in seconds per second.
type counter struct {
	since  time.Time     // when the rate last changed
	before time.Duration // its value at that time
	rate   float64
}

func (c *counter) value() time.Duration {
	return c.before + time.Duration(float64(time.Since(c.since))*c.rate)
}

func (c *counter) setRate(rate float64) { *c = counter{time.Now(), c.value(), rate} }

// Raw implements [host.Clock].
func (c *Clock) Raw() time.Duration { return c.readCounter(&c.raw) }

// Monotonic implements [host.Clock].
func (c *Clock) Monotonic() time.Duration { return c.readCounter(&c.slewed) }

func (c *Clock) readCounter(of *counter) time.Duration {
	c.gate.Pass(nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hardware != 1 || c.rate != 1 {
		c.skewedReads.Add(1)
	}
	return of.value()
}

// Wall implements [host.Clock].
func (c *Clock) Wall() time.Time {
	c.gate.Pass(nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wall != 0 {
		c.wrongWallReads.Add(1)
	}
	return time.Now().Round(0).Add(c.wall)
}

// SetRate sets the rate of the hardware, which drives both monotonic clocks, in seconds per second.
func (c *Clock) SetRate(rate float64) { c.changeRate(func() { c.hardware = rate }) }

// Slew slews the monotonic clock by a factor, as NTP does. The raw clock is not affected.
func (c *Clock) Slew(rate float64) { c.changeRate(func() { c.rate = rate }) }

func (c *Clock) changeRate(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	c.raw.setRate(c.hardware)
	c.slewed.setRate(c.hardware * c.rate)
}

// Jump moves the wall clock forward or back.
func (c *Clock) Jump(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wall += d
}

// SkewedReads returns how often a monotonic clock was read while it was drifting or slewed.
func (c *Clock) SkewedReads() int64 { return c.skewedReads.Load() }

// WrongWallReads returns how often the wall clock was read while it was set wrong.
func (c *Clock) WrongWallReads() int64 { return c.wrongWallReads.Load() }
