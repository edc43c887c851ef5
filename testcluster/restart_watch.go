package testcluster

import (
	"context"
	"fmt"
	"sync"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
)

// verdictWatchAfterStart is the check of a [restartWatcher].
const verdictWatchAfterStart = "watch after a start"

// A restartWatcher begins a watch on each node as soon as it has started. The first complete state of that watch must
// show every lock that was held before the start, and is still held.
type restartWatcher struct {
	c       *Cluster
	ctx     context.Context
	cancel  context.CancelFunc
	watches sync.WaitGroup

	mu   sync.Mutex
	errs []error
}

// watchRestarts returns a restartWatcher for the nodes that start from now on.
func watchRestarts(c *Cluster) *restartWatcher {
	w := &restartWatcher{c: c}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	for _, m := range c.machines {
		m.setStartObserver(func() func(*cluster.Node) { return w.beforeStart(m) })
	}
	return w
}

// stop ends the watches, and returns the violations.
func (w *restartWatcher) stop() []error {
	w.mu.Lock()
	w.cancel()
	w.mu.Unlock()
	w.watches.Wait()
	return w.errs
}

// beforeStart is the [startObserver] of a machine.
func (w *restartWatcher) beforeStart(m *machine) func(*cluster.Node) {
	var held []fsm.Deadline
	state := w.newestState()
	for next, more := "", true; more; more = next != "" {
		next = state.Deadlines(next, 1024, func(d fsm.Deadline) { held = append(held, d) })
	}
	return func(node *cluster.Node) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.ctx.Err() == nil {
			w.watches.Go(func() { w.watch(m, node, held) })
		}
	}
}

func (w *restartWatcher) watch(m *machine, node *cluster.Node, held []fsm.Deadline) {
	cl := node.Client()
	defer func() { _ = cl.Close() }() // the node may have stopped
	var view client.View
	for change, err := range cl.Watch(w.ctx, "") {
		if err != nil { // the node or the run has stopped
			return
		}
		if view.Apply(change) {
			m.gate.Pass(w.ctx.Done()) // newestState leaves out a paused node, and the other nodes may be behind its watch
			w.check(node, &view, held)
			return
		}
	}
}

func (w *restartWatcher) check(node *cluster.Node, view *client.View, held []fsm.Deadline) {
	state := w.newestState()
	for _, lock := range held {
		_, isStillHeld := state.DeadlineOf(lock.Name, lock.Token)
		if lock.Token != 0 && isStillHeld && view.Get(lock.Name).Holding == 0 {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.errs = append(w.errs, fmt.Errorf("at %v, a new watch on %s shows no holder of %q, which token %d has held since before the node started",
				w.c.Elapsed(), node.ID(), lock.Name, lock.Token))
			return
		}
	}
}

// newestState returns the most advanced state among the nodes that are not paused, including those that have stopped. A
// paused node may hold the mutex of its state.
func (w *restartWatcher) newestState() *fsm.Machine {
	var states []*fsm.Machine
	var newestTerm uint64
	for _, m := range w.c.machines {
		if !m.gate.IsShut() {
			state := m.replica()
			states = append(states, state)
			newestTerm = max(newestTerm, state.Facts().Term)
		}
	}
	newest := fsm.New()
	for _, state := range states {
		facts := state.Facts()
		// A state of an earlier term can have a later cluster time, if a revert has made the cluster lose its last entries.
		isOfEarlierTerm := facts.Term != 0 && facts.Term < newestTerm
		if !isOfEarlierTerm && isAhead(facts, newest.Facts()) {
			newest = state
		}
	}
	return newest
}

// isAhead compares two states. A state that was just loaded from a snapshot has no index or term.
func isAhead(f, other fsm.Facts) bool {
	if f.Clock != other.Clock {
		return f.Clock > other.Clock
	}
	return f.Index > other.Index
}
