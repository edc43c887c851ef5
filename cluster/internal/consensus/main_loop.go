package consensus

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's main loop handles elections, entries and requests. If it blocks forever, a leader keeps
// sending heartbeats, so no other node is elected and no client is served. Known waits, such as for the
// disk, have their own timeouts. The watchdog in this file covers all others.

var errMainLoopStuck = errors.New("raft's main loop is stuck: restart the node, and report this as a bug with the node's log")

// excusedTimeouts is the number of timeouts for which the main loop may block for a known reason; see
// mainLoopIsExcused.
const excusedTimeouts = 60

// WatchMainLoop probes raft's main loop and stops the node if a probe gets no response within the
// timeout. It runs until ctx is canceled. It counts ticks instead of reading the clock, so that a
// suspended process is not mistaken for a stuck loop.
func (r *Raft) WatchMainLoop(ctx context.Context, timeout time.Duration) {
	tick := time.NewTicker(timeout / ticksPerTimeout)
	defer tick.Stop()
	responses := make(chan raft.RPCResponse, 1)
	// Term 0 has no leader, so raft rejects this request in every state, without side effects.
	probe := raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}},
		RespChan: responses}
	loop := r.trans.filter.toRaft
	probeTo := chan<- raft.RPC(nil)
	answered := true
	for silent, excused, applied := 0, 0, uint64(0); silent < ticksPerTimeout && excused < excusedTimeouts*ticksPerTimeout; {
		select {
		case <-ctx.Done():
			return
		case probeTo <- probe:
			probeTo = nil
		case <-responses:
			answered = true
		case <-tick.C:
			r.trans.cfg.Clock.Monotonic() // blocks while a simulated machine is paused
			switch now := r.machine.applied.Load(); {
			case answered || now != applied:
				silent = 0
				excused = 0
				applied = now
			case r.mainLoopIsExcused():
				silent = 0
				excused++
			default:
				silent++
			}
			if answered && r.CurrentTerm() > 0 { // in term 0, the probe would not be rejected
				probeTo = loop
				answered = false
			}
		}
	}
	r.trans.cfg.Fail(errMainLoopStuck)
}

// mainLoopIsExcused reports whether the main loop has a known reason not to respond: it is installing a
// snapshot, is waiting for a slow disk (which has its own watchdog), or has shut down.
func (r *Raft) mainLoopIsExcused() bool {
	return r.trans.filter.ownSnapshots.areSuspended() || r.trans.store.SlowOperations() > 0 || r.State() == raft.Shutdown
}
