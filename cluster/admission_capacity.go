package cluster

import (
	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/text/shellquote"
)

// When the cluster is full, the leader rejects new locks and waiters before they reach the log, and serves all other
// requests. It compares the limit with the size of the state plus that of the pending commands. The state can still
// exceed the limit slightly, because calls are admitted concurrently and because some rejections must be recorded; see
// [leader.rejectInLog].

// stateBytes returns the size of the state, including the estimated growth from pending commands.
func (l *leader) stateBytes() uint64 {
	return l.node.machine.Bytes() + uint64(max(0, l.pendingBytes.Load()))
}

// The kinds of [Shortage].
const (
	noMemory = iota // the state has reached its limit
	noShare         // the client uses half of the limit
	noDisks         // the disks of so many members are full that no majority is left
	shortageKinds
)

var shortageNames = [shortageKinds]string{"memory", "share", "disks"}

// A Shortage is the reason why there is no capacity for an acquire.
type shortage struct {
	kind int
	err  error
}

// Reject counts a rejection and returns the error for the caller.
func (l *leader) refuseFull(short *shortage) error {
	l.node.room.rejected[short.kind].Add(1)
	return short.err
}

// Check returns nil if there is capacity for an acquire, or if it needs none. used is the size of the
// state, including the growth expected from pending commands.
func (l *leader) shortageFor(c *fsm.Command) *shortage {
	r := &l.node.room
	limit, used := r.maxState.Load(), l.stateBytes()
	disks, largest := r.fullDisks.Load(), r.largest.Load()
	overShare := largest != nil && largest.capped && largest.matches(c)
	if disks == nil && !overShare && (limit == 0 || used+uint64(bytesOfAcquire(c)) <= limit) {
		return nil
	}
	if c.Token != 0 || l.node.machine.KnowsAttempt(c.Name, c.Attempt) {
		return nil // neither reclaiming an expired lock nor repeating an attempt takes memory
	}
	switch {
	case disks != nil:
		return &shortage{noDisks, disks}
	case used+uint64(bytesOfAcquire(c)) > limit:
		return &shortage{noMemory, l.fullMemory(c, used, limit, largest)}
	}
	return &shortage{noShare, &sema.FullError{Of: "per-client share (half) of the memory for locks", Used: largest.Bytes, Most: limit / 2, Advice: l.advice(c, largest)}}
}

// fullMemory returns the error for a full state, which names the client that uses the most memory. With access control
// it names that client only to itself.
func (l *leader) fullMemory(c *fsm.Command, used, limit uint64, largest *largestClient) error {
	e := &sema.FullError{Of: "memory for locks", Used: used, Most: limit, Advice: l.advice(c, largest)}
	if largest != nil && (c.Account == nil && l.node.access == nil || largest.matches(c)) {
		e.By, e.Share = largest.String(), largest.share
	}
	return e
}

// advice returns the suggested fix for a full state.
func (l *leader) advice(c *fsm.Command, largest *largestClient) string {
	if c.Account != nil || l.node.access != nil {
		return "release some locks, or ask the operator for more capacity"
	}
	what := "release unneeded locks (semanode release --force --prefix PREFIX)"
	if largest != nil && largest.Prefix != "" {
		what = "release its locks if they are not needed (semanode release --force --prefix " + shellquote.Quote(largest.Prefix) + ")"
	}
	_, least := l.node.room.least()
	return what + ", or give the nodes more memory (--max-memory); " + least + " has the least"
}

// rejectInLog rewrites a repeated acquire for which there is no capacity, so that it returns the grant of an earlier
// copy if there is one and otherwise records a rejection. After a rejection from memory, a delayed copy could still be
// granted without its caller's knowledge.
//
// The rewritten acquire names an expired lock that does not exist. Releasing the attempt instead would be wrong,
// because another copy may already have returned a grant to its caller.
func (l *leader) rejectInLog(c *fsm.Command) error {
	c.Token, c.Deadline, c.Wait = fsm.NoHold, 0, false
	return l.checkClientRecord(c)
}

// dropClientIfFull removes the client ID from a renewal or release if there is no capacity to record another client. The
// record only serves to detect duplicates, which are harmless for these commands.
func (l *leader) dropClientIfFull(c *fsm.Command) error {
	limit := l.node.room.maxState.Load()
	if limit == 0 || c.Attempt.Client.IsZero() || l.stateBytes() < limit || l.node.machine.KnowsClient(c.Attempt.Client) {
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
func (l *leader) checkClientRecord(c *fsm.Command) error {
	if limit := l.node.room.maxState.Load(); limit != 0 && l.stateBytes() > limit+limit/8 && !l.node.machine.KnowsClient(c.Attempt.Client) {
		return sema.ErrOverloaded
	}
	return nil
}
