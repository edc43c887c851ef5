package load

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"
)

// timerError is how late Go's timers may fire, because an idle runtime sleeps in whole milliseconds. A
// [sleeper] handles this last part of each wait.
const timerError = 1500 * time.Microsecond

// pacer hands due units to the workers from its own goroutine. Its channel is unbuffered: while all
// workers are busy, the pacer blocks, and units that become due in the meantime are only counted.
type pacer struct {
	run  *run
	rate float64
	due  chan time.Duration // carries the time at which the next unit is due
	next atomic.Int64       // number of the next unit to be started

	// At the end of the run, backlog is the number of units that were due within the window but never
	// started, and oldest is how late the first of them was.
	backlog int64
	oldest  time.Duration
}

// sleeper sleeps more precisely than Go's timers, for a few milliseconds at most.
type sleeper interface {
	sleep(time.Duration) error
	close() error
}

func (p *pacer) dueAt(unit int64) time.Duration {
	return p.run.loadStart + time.Duration(float64(unit)/p.rate*float64(time.Second))
}

// dueBy returns how many units are due before t.
func (p *pacer) dueBy(t time.Duration) int64 {
	return max(0, int64(math.Ceil((t-p.run.loadStart).Seconds()*p.rate)))
}

// pace starts units until the run stops.
func (p *pacer) pace() (err error) {
	precise, err := newSleeper()
	if err != nil {
		return fmt.Errorf("load: create timer: %w", err)
	}
	defer func() { err = errors.Join(err, precise.close()) }()
	defer p.countBacklog()
	timer := time.NewTimer(maxLatency)
	defer timer.Stop()
	for {
		p.skipWarmup()
		at := p.dueAt(p.next.Load())
		if over, err := p.sleepUntil(at, timer, precise); over || err != nil {
			return err
		}
		select {
		case p.due <- at:
			p.next.Add(1)
		case <-p.run.stop:
			return nil
		}
	}
}

// skipWarmup drops the units that are late when the window begins: they belong to the warm-up.
func (p *pacer) skipWarmup() {
	if first := p.dueBy(p.run.windowStart); p.next.Load() < first && p.run.now() >= p.run.windowStart {
		p.next.Store(first)
	}
}

// sleepUntil waits until at. It reports whether the run stopped first.
func (p *pacer) sleepUntil(at time.Duration, timer *time.Timer, precise sleeper) (over bool, err error) {
	for {
		left := at - p.run.now()
		if left <= 0 {
			return false, nil
		}
		if left <= timerError {
			if err := precise.sleep(left); err != nil {
				return false, err
			}
			continue
		}
		timer.Reset(left - timerError)
		select {
		case <-timer.C:
		case <-p.run.stop:
			return true, nil
		}
	}
}

// overdue returns the number of units that are due but have not started.
func (p *pacer) overdue() int64 { return max(0, p.dueBy(p.run.now())-p.next.Load()) }

// countBacklog counts the units that were due within the window but never started.
func (p *pacer) countBacklog() {
	end := p.run.windowEndsAt()
	oldest := max(p.next.Load(), p.dueBy(p.run.windowStart))
	if p.backlog = max(0, p.dueBy(end)-oldest); p.backlog > 0 {
		p.oldest = end - p.dueAt(oldest)
	}
}
