package fsm

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/semanode/sema"
)

// client is the record of one client. It holds the outcomes that the client has not acknowledged yet.
type client struct {
	lowestOpen uint64
	// outcomes holds the decided attempts from lowestOpen on, in ascending order of seq. A snapshot may
	// share the slice, so elements are never modified: they are dropped from the front or appended, and
	// an insertion in the middle copies the slice.
	outcomes   []outcome
	changed    lastChange // maintained by copyOnWrite
	endedBytes uint32     // memory used by the ended holds in outcomes
}

// outcome is the recorded result of an attempt.
type outcome struct {
	seq    uint64
	status sema.Status
	token  uint64 // the granted token, if status is Acquired
	ended  *hold  // the reclaimed hold, if status is ForcedReleased
}

// finished reports whether the client has acknowledged the attempt's outcome.
func (c *client) finished(seq uint64) bool { return seq < c.lowestOpen }

// outcome returns the attempt's outcome, if one is recorded.
func (c *client) outcome(seq uint64) (outcome, bool) {
	i, decided := c.find(seq)
	if !decided {
		return outcome{}, false
	}
	return c.outcomes[i], true
}

// find returns the index of the attempt's outcome, or the index at which to insert it.
func (c *client) find(seq uint64) (i int, decided bool) {
	return slices.BinarySearchFunc(c.outcomes, seq, func(o outcome, seq uint64) int { return cmp.Compare(o.seq, seq) })
}

// forgetBelow discards the outcomes of attempts below lowestOpen.
func (c *client) forgetBelow(lowestOpen uint64) {
	if lowestOpen <= c.lowestOpen {
		return
	}
	c.lowestOpen = lowestOpen
	i, _ := c.find(lowestOpen)
	for j := 0; c.endedBytes > 0 && j < i; j++ {
		c.endedBytes -= c.outcomes[j].endedSize()
	}
	c.outcomes = c.outcomes[i:]
	if len(c.outcomes) == 0 {
		c.outcomes = nil
	}
}

// record stores the outcome of an attempt that has none yet. It does nothing if the attempt has become
// finished during its own command. That happens when an acquire reclaims an expired hold and the lock
// goes to a waiter of the same client, because recordGrant can then advance lowestOpen past this
// attempt.
func (c *client) record(o outcome) {
	if c.finished(o.seq) {
		return
	}
	c.endedBytes += o.endedSize()
	i, _ := c.find(o.seq)
	if i == len(c.outcomes) {
		c.outcomes = append(c.outcomes, o)
		return
	}
	c.outcomes = slices.Concat(c.outcomes[:i], []outcome{o}, c.outcomes[i:])
}

// recordGrant stores the outcome of a granted ticket. It recreates the client's record if that was
// discarded during the wait.
func (cs *clients) recordGrant(a attemptID, token uint64, cow *copyOnWrite) {
	c := cs.update(sema.Attempt{Client: a.client, LowestOpen: a.lowestOpen()}, cow)
	if _, decided := c.outcome(a.seq); decided {
		return
	}
	cs.record(c, outcome{seq: a.seq, status: sema.Acquired, token: token})
}

// clients holds the client records in two generations. Any command moves its client to the young
// generation. When the clock reaches rotateAt, the old generation is discarded and the young one
// becomes old. This expires inactive clients without maintaining an LRU list.
type clients struct {
	young, old generation
	rotateAt   Time // equals nextRotation(clock)
	// youngSize and oldSize are the memory used by each generation.
	youngSize, oldSize uint64
}

type generation = orderedMap[sema.ClientID, *client]

func newClients() clients {
	return clients{young: newGeneration(), old: newGeneration(), rotateAt: nextRotation(0)}
}

func newGeneration() generation {
	return newOrderedMap(func(a, b entry[sema.ClientID, *client]) bool { return bytes.Compare(a.key[:], b.key[:]) < 0 })
}

// rotate discards the clients that have been inactive for too long.
func (cs *clients) rotate(now Time) {
	if now < cs.rotateAt {
		return
	}
	cs.old, cs.young = cs.young, newGeneration()
	cs.oldSize = cs.youngSize
	cs.youngSize = 0
	if now >= cs.rotateAt.Add(ClientRetention) { // two or more rotations are due
		cs.old = newGeneration()
		cs.oldSize = 0
	}
	cs.rotateAt = nextRotation(now)
}

// nextRotation returns the first multiple of ClientRetention after now. Counting from the entry that
// triggers a rotation instead could keep a client for more than two periods.
func nextRotation(now Time) Time { return (now - now%Time(ClientRetention)).Add(ClientRetention) }

// update marks a client as active, discards the outcomes that it has acknowledged, and returns its
// record, which the caller may modify. It creates the record if necessary. a.Client must not be zero.
func (cs *clients) update(a sema.Attempt, cow *copyOnWrite) *client {
	c, young := cs.young.get(a.Client)
	if !young {
		var old bool
		if c, old = cs.old.get(a.Client); old {
			cs.old.delete(a.Client)
			cs.oldSize -= c.size()
		} else {
			c = &client{changed: cow.newChange()}
		}
		cs.young.set(a.Client, c)
		cs.youngSize += c.size()
	}
	cow.saveClient(c)
	if a.LowestOpen > c.lowestOpen {
		cs.youngSize -= c.size()
		c.forgetBelow(a.LowestOpen)
		cs.youngSize += c.size()
	}
	return c
}

// record stores an attempt's outcome. c must have been returned by update during the same command.
func (cs *clients) record(c *client, o outcome) {
	cs.youngSize -= c.size()
	c.record(o)
	cs.youngSize += c.size()
}

// get returns a client's record, or nil.
func (cs *clients) get(id sema.ClientID) *client {
	if c, young := cs.young.get(id); young {
		return c
	}
	c, _ := cs.old.get(id)
	return c
}
