package consensus

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's main loop does everything that a node decides: elections, entries, answers to others. If it waits for
// something that never comes, a leader still sends heartbeats. So nobody else is elected, and nobody is served. The
// waits that are known have limits of their own, such as that for the disk. The watchdog here is for all others.

var errMainLoopStuck = errors.New("raft's main loop is stuck: restart the node, and report this as a bug with the node's log")

// excusedTimeouts is how many timeouts the main loop may take if it has a reason, see mainLoopIsExcused.
const excusedTimeouts = 60

// WatchMainLoop sends requests to the main loop, and ends the node when one is not answered within the timeout. It
// runs until ctx ends. The time is counted in ticks: while the process is stopped nothing ticks, so a pause is not
// taken for a loop that hangs.
func (r *Raft) WatchMainLoop(ctx context.Context, timeout time.Duration) {
	tick := time.NewTicker(timeout / ticksPerTimeout)
	defer tick.Stop()
	answers := make(chan raft.RPCResponse, 1)
	// In term 0 there is no leader. So raft refuses this request in every state, and does nothing else with it.
	question := raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, RespChan: answers}
	loop := r.trans.filter.toRaft
	ask, answered := chan<- raft.RPC(nil), true
	for silent, excused, applied := 0, 0, uint64(0); silent < ticksPerTimeout && excused < excusedTimeouts*ticksPerTimeout; {
		select {
		case <-ctx.Done():
			return
		case ask <- question:
			ask = nil
		case <-answers:
			answered = true
		case <-tick.C:
			r.trans.cfg.Clock.Monotonic() // a simulated machine that is stopped makes whoever reads its clock wait
			switch now := r.machine.applied.Load(); {
			case answered || now != applied:
				silent, excused, applied = 0, 0, now
			case r.mainLoopIsExcused():
				silent = 0
				excused++
			default:
				silent++
			}
			if answered && r.CurrentTerm() > 0 { // otherwise there is no older term
				ask, answered = loop, false
			}
		}
	}
	r.trans.cfg.Fail(errMainLoopStuck)
}

// mainLoopIsExcused reports whether the main loop has a reason not to answer: it installs a snapshot, it waits for a
// slow disk, which has a watchdog of its own, or it has ended.
func (r *Raft) mainLoopIsExcused() bool {
	return r.trans.filter.ownSnapshots.areSuspended() || r.trans.store.SlowOperations() > 0 || r.State() == raft.Shutdown
}
