package leader

import (
	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// When the cluster is full, the leader rejects new locks and waiters before they reach the log, and serves all other
// requests. It compares the limit with the size of the state plus that of the pending commands. The state can still
// exceed the limit slightly, because calls are admitted concurrently and because some rejections must be recorded; see
// [Leader.rejectInLog].

// StateBytes returns the size of the state, including the estimated growth from pending commands.
func (l *Leader) StateBytes() uint64 {
	return l.env.Machine.Bytes() + uint64(max(0, l.pendingBytes.Load()))
}

// rejectInLog rewrites a repeated acquire for which there is no capacity, so that it returns the grant of an earlier
// copy if there is one and otherwise records a rejection. After a rejection from memory, a delayed copy could still be
// granted without its caller's knowledge.
//
// The rewritten acquire names an expired lock that does not exist. Releasing the attempt instead would be wrong,
// because another copy may already have returned a grant to its caller.
func (l *Leader) rejectInLog(c *fsm.Command) error {
	c.Token = fsm.NoHold
	c.Deadline = 0
	c.Wait = false
	return l.checkClientRecord(c)
}

// dropClientIfFull removes the client ID from a renewal or release if there is no capacity to record another client. The
// record only serves to detect duplicates, which are harmless for these commands.
func (l *Leader) dropClientIfFull(c *fsm.Command) error {
	limit := l.env.Capacity.StateLimit()
	if limit == 0 || c.Attempt.Client.IsZero() || l.StateBytes() < limit || l.env.Machine.KnowsClient(c.Attempt.Client) {
		return nil
	}
	if c.Kind == fsm.Release && c.Token == 0 && c.Attempt.Seq != 0 { // the attempt identifies the lock
		return l.checkClientRecord(c)
	}
	c.Attempt = sema.Attempt{}
	return nil
}

// checkClientRecord returns nil if the command's client can be recorded although the state has reached its limit. An
// additional eighth of the limit is reserved for that.
func (l *Leader) checkClientRecord(c *fsm.Command) error {
	limit := l.env.Capacity.StateLimit()
	if limit != 0 && l.StateBytes() > limit+limit/8 && !l.env.Machine.KnowsClient(c.Attempt.Client) {
		return sema.ErrOverloaded
	}
	return nil
}
