package clientport

import (
	"cmp"
	"container/list"
	"errors"
	"io"
	"net"
	"runtime"
	"sync"
	"time"
)

// HandshakeTimeout is how long a client has for its TLS and HTTP/2 handshakes.
const HandshakeTimeout = 10 * time.Second

// A round admits minSteps, and one more for each stepInterval that the previous round took. That keeps up a minimum rate on
// a busy node. maxSteps limits the time for which a round delays other goroutines.
const (
	minSteps, maxSteps = 2, 8
	stepInterval       = 20 * time.Millisecond
)

var errNotAdmitted = errors.New("the node is too busy with other clients that are connecting")

// A stage is one of the two steps of a TLS handshake that need much CPU time.
type stage int

const (
	starting  stage = iota // after the ClientHello: exchange keys and sign
	finishing              // after the client's response: verify its certificate
)

// admission decides when the steps of TLS handshakes run. Each takes up to a few milliseconds of CPU time, and Go's scheduler
// has no priorities. If hundreds were runnable, every step of a renewal or of a Raft heartbeat would wait for all of them.
//
// Handshakes therefore run in rounds of a few steps, between which all other runnable goroutines get a turn. They still get
// all the CPU time that nothing else needs. Those that have started finish first. Of the others, the newest starts first:
// its client is the least likely to give up or to dial another node. That order applies only to accepted connections; see
// [Port.Listen].
//
// A step waits only once the client has sent its input, and reserves nothing after it has been admitted. Silent and slow
// clients, and a slow signer, therefore delay no other handshake.
type admission struct {
	yield func() // lets the runnable goroutines run

	mu      sync.Mutex
	waiting [finishing + 1]list.List // of *step, the oldest first
	running bool                     // the goroutine of run exists
}

// step is a step of a handshake that waits for admission.
type step struct {
	stage     stage
	abandoned func() bool // reports whether the client has closed the connection
	result    chan error  // has capacity 1
}

func newAdmission() *admission { return &admission{yield: runtime.Gosched} }

// await blocks until a step may run. It fails if either side closes the connection, or after [HandshakeTimeout].
func (a *admission) await(stage stage, closed <-chan struct{}, abandoned func() bool) error {
	s := &step{stage: stage, abandoned: abandoned, result: make(chan error, 1)}
	elem := a.add(s)
	defer a.remove(elem)
	select {
	case err := <-s.result:
		return err
	case <-closed:
		return net.ErrClosed
	case <-time.After(HandshakeTimeout):
		return errNotAdmitted
	}
}

func (a *admission) add(s *step) *list.Element {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.running {
		a.running = true
		go a.run()
	}
	return a.waiting[s.stage].PushBack(s)
}

// remove is idempotent.
func (a *admission) remove(elem *list.Element) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting[elem.Value.(*step).stage].Remove(elem)
}

// run admits steps in rounds, and returns when none is waiting.
func (a *admission) run() {
	for count := minSteps; a.admit(count); {
		began := time.Now()
		a.yield()
		count = min(minSteps+int(time.Since(began)/stepInterval), maxSteps)
	}
}

// admit admits up to count steps, and ends the abandoned handshakes that it finds on the way. If it admits none, it returns
// false, and run must return.
func (a *admission) admit(count int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	admitted := 0
	for admitted < count {
		next := cmp.Or(a.waiting[finishing].Front(), a.waiting[starting].Back())
		if next == nil {
			break
		}
		s := next.Value.(*step)
		a.waiting[s.stage].Remove(next)
		if s.stage == starting && s.abandoned() { // a client's response may be an alert that explains why it has left
			s.result <- io.EOF
			continue
		}
		s.result <- nil
		admitted++
	}
	a.running = admitted > 0
	return a.running
}
