package cluster

import (
	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/shellquote"
)

// When the cluster is full, its leader refuses new holds and places in line, and goes on with everything else. It
// refuses them before they come into the log, so that nothing has happened. It compares the limit with the size of
// the state and of everything that is on its way into it. The state may still exceed the limit a little: when callers
// on several processors ask at the same moment, and because of what has to be remembered of clients, see
// [leader.refuseInLog].

// stateBytes estimates by how much the state grows when the proposal is carried out. Only an acquire makes it grow, and
// that is always alone in its proposal.
func (p *proposal) stateBytes() int64 {
	if c := &p.commands[0]; c.Kind == fsm.Acquire {
		return bytesOfAcquire(c)
	}
	return 0
}

// stateBytes is the size of the state, with what is on its way into it.
func (l *leader) stateBytes() uint64 {
	return l.node.machine.Bytes() + uint64(max(0, l.pendingBytes.Load()))
}

// What there may be a shortage of.
const (
	noMemory = iota // the state has reached its limit
	noShare         // the client that asks has half of what the state may take
	noDisks         // the disks of so many members are full that no majority is left
	shortageKinds
)

var shortageNames = [shortageKinds]string{"memory", "share", "disks"}

// shortage is why there is no room for an acquire.
type shortage struct {
	kind int
	err  error
}

// refuseFull counts a refusal, and returns the answer to the caller.
func (l *leader) refuseFull(short *shortage) error {
	l.node.room.refused[short.kind].Add(1)
	return short.err
}

// shortageFor returns nil if there is room for an acquire, or if it needs none.
func (l *leader) shortageFor(c *fsm.Command) *shortage {
	r := &l.node.room
	most, used := r.maxState.Load(), l.stateBytes()
	disks, big := r.fullDisks.Load(), r.biggest.Load()
	greedy := big != nil && big.capped && big.matches(c)
	if disks == nil && !greedy && (most == 0 || used+uint64(bytesOfAcquire(c)) <= most) {
		return nil
	}
	if c.Token != 0 || l.node.machine.KnowsAttempt(c.Name, c.Attempt) { // it can only end an overdue hold, or was decided already: neither takes memory
		return nil
	}
	switch {
	case disks != nil:
		return &shortage{noDisks, disks}
	case used+uint64(bytesOfAcquire(c)) > most:
		return &shortage{noMemory, l.fullMemory(c, used, most, big)}
	}
	return &shortage{noShare, &sema.FullError{Of: "per-client share (half) of the memory for locks", Used: big.Bytes, Most: most / 2, Advice: l.advice(c, big)}}
}

// admit refuses an acquire for which there is no room. A retry cannot be refused from memory, because an earlier copy
// of it may have been granted. So it is changed into one that the log grants nothing, see [leader.refuseInLog], and
// full is returned: the error for the caller, unless an earlier copy was granted.
func (l *leader) admit(c *fsm.Command, retry bool) (full *shortage, err error) {
	if full = l.shortageFor(c); full == nil {
		return nil, nil
	}
	if !retry {
		return nil, l.refuseFull(full)
	}
	return full, l.refuseInLog(c)
}

// fullMemory says who uses most of the memory. With access control, a caller is told only about itself.
func (l *leader) fullMemory(c *fsm.Command, used, most uint64, big *biggestClient) error {
	e := &sema.FullError{Of: "memory for locks", Used: used, Most: most, Advice: l.advice(c, big)}
	if big != nil && (c.Account == nil && l.node.access == nil || big.matches(c)) {
		e.By, e.Share = big.String(), big.share
	}
	return e
}

// advice is what to do when memory is full.
func (l *leader) advice(c *fsm.Command, big *biggestClient) string {
	if c.Account != nil || l.node.access != nil {
		return "release some locks, or ask the operator for more capacity"
	}
	what := "release unneeded locks (semanode release --force --prefix PREFIX)"
	if big != nil && big.Prefix != "" {
		what = "release its locks if they are not needed (semanode release --force --prefix " + shellquote.Quote(big.Prefix) + ")"
	}
	_, least := l.node.room.least()
	return what + ", or give the nodes more memory (--max-memory); " + least + " has the least"
}

// refuseInLog changes a retry for which there is no room into an acquire that is granted nothing, unless an earlier copy
// was granted. The log has to decide that: if the leader refused from memory, another copy that is still on its way
// could be granted later, and nobody would know of the hold.
//
// The changed acquire names an overdue hold that does not exist. To release the attempt instead would be wrong: another
// copy may have been granted in the meantime, and its caller may know.
func (l *leader) refuseInLog(c *fsm.Command) error {
	c.Token, c.Deadline, c.Wait = fsm.NoHold, 0, false
	return l.mayRemember(c)
}

// forgetClient removes the client's identity from a touch or a release if there is no room to remember another
// client. It is only remembered to recognize repetitions, and these do no harm here.
func (l *leader) forgetClient(c *fsm.Command) error {
	most := l.node.room.maxState.Load()
	if most == 0 || c.Attempt.Client.IsZero() || l.stateBytes() < most || l.node.machine.KnowsClient(c.Attempt.Client) {
		return nil
	}
	if c.Kind == fsm.Release && c.Token == 0 && c.Attempt.Seq != 0 { // it names the hold by the client's attempt, so the identity is needed
		return l.mayRemember(c)
	}
	c.Attempt = sema.Attempt{}
	return nil
}

// mayRemember returns nil if a client may be remembered although the state has reached its limit. An eighth of the
// limit is set aside for that, on top.
func (l *leader) mayRemember(c *fsm.Command) error {
	if most := l.node.room.maxState.Load(); most != 0 && l.stateBytes() > most+most/8 && !l.node.machine.KnowsClient(c.Attempt.Client) {
		return sema.ErrOverloaded
	}
	return nil
}
