package clientport

import (
	"runtime"
	"sync"

	"github.com/semanode/sema/internal/wire"
)

const (
	// readsPerRound is the number of connections that may read before all other runnable goroutines get a turn.
	readsPerRound = 32
	// bytesPerTurn is how much one of them may read. It is the size of the largest message.
	bytesPerTurn = wire.MaxMessageBytes
)

// readTurns keeps the scheduler's queue short while thousands of connections have data. Raft's goroutines wait in that
// queue too, at each step of a heartbeat. During a garbage collection, every goroutine that runs must first help with it, so
// one pass through a long queue can take longer than the election timeout.
//
// Readers wait here instead, in order of arrival. They allocate nothing, because that would make them help too.
type readTurns struct {
	yield func() // lets the runnable goroutines run

	mu      sync.Mutex
	turn    sync.Cond // wakes in order of arrival
	left    int       // reads that need not wait
	waiting int       // the goroutine of run exists while this is not zero
}

func newReadTurns() *readTurns {
	r := &readTurns{yield: runtime.Gosched, left: readsPerRound}
	r.turn.L = &r.mu
	return r
}

// await blocks until a connection may process the result of a read. That takes one round for every readsPerRound reads that
// are ahead of it.
func (r *readTurns) await() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.left > 0 {
		r.left--
		return
	}
	r.waiting++
	if r.waiting == 1 {
		go r.run()
	}
	r.turn.Wait()
}

// run starts rounds until no reader is waiting.
func (r *readTurns) run() {
	for more := true; more; {
		r.yield()
		more = r.startRound()
	}
}

// startRound reports whether readers are still waiting.
func (r *readTurns) startRound() (more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.left = readsPerRound; r.left > 0 && r.waiting > 0; r.left-- {
		r.waiting--
		r.turn.Signal()
	}
	return r.waiting > 0
}
