package wakeup

import "runtime"

// PerTurn is the number of wakeups after which a [Pacer] yields.
const PerTurn = 64

// A Pacer keeps the scheduler's queue short while one goroutine wakes many others. Raft's goroutines wait in that queue too,
// and a long one delays its heartbeats. The zero value is ready to use. A Pacer is not safe for concurrent use.
type Pacer struct {
	// Yield, if set, replaces [runtime.Gosched].
	Yield func()

	woken int
}

// Next must be called before each wakeup. After every PerTurn of them, it lets the runnable goroutines run.
func (p *Pacer) Next() {
	p.woken++
	if p.woken <= PerTurn {
		return
	}
	p.woken = 1
	if p.Yield != nil {
		p.Yield()
		return
	}
	runtime.Gosched()
}

// Reset starts a new count. Call it when the woken goroutines have had time to run.
func (p *Pacer) Reset() { p.woken = 0 }
