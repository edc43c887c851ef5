package session

import (
	"sync"

	"github.com/semanode/sema"
)

const (
	// maxNext is the highest number from which a sequence continues. Even after a skip, every Seq is then below 2^53,
	// and so exact as a JSON number.
	maxNext = 1<<53 - maxSkip

	// retireAfter is the number of finished attempts of one acquire that suggests that a copy of the process uses the
	// same client IDs. A single one also follows a lost response, and a new ID could exceed the quota of clients.
	retireAfter = 2
	// maxFinished limits the further finished attempts of that acquire, which no copy can have caused.
	maxFinished = 3
)

// numbering selects how a client ID without open attempts continues.
type numbering int

const (
	consecutive numbering = iota
	withSkips             // skips a random count of numbers, so that restored copies send different keys
)

// attempts assigns sequence numbers to the acquires of a client, and tracks which are open. It is safe
// for concurrent use.
type attempts struct {
	numbering numbering

	mu         sync.Mutex  // also guards each sequence
	current    *sequence   // used for new attempts
	idle       []*sequence // earlier sequences whose attempts are all closed
	generation int         // sequences of earlier generations are retired
}

// sequence is a client ID together with its attempts. The cluster stores the outcome of every attempt
// from the lowest open one onward, and limits their number. If one attempt stays open for long, later
// attempts therefore switch to another sequence. Only requests that refer to the old sequence's
// attempts and locks keep using it.
type sequence struct {
	owner      *attempts // its mu guards this sequence
	client     sema.ClientID
	generation int
	lowestOpen uint64 // the lowest open Seq, or next if none is open
	next       uint64 // the next unused Seq
	// open has one bit for each Seq from lowestOpen to next, at index Seq % MaxOpenAttempts.
	open [sema.MaxOpenAttempts / 64]uint64
}

// Attempt identifies one acquire. It is the idempotency key of all its retries.
type Attempt struct {
	from *sequence
	seq  uint64
}

func newAttempts(id sema.ClientID, n numbering) *attempts {
	as := &attempts{numbering: n}
	as.current = as.newSequence(id)
	return as
}

func (as *attempts) newSequence(id sema.ClientID) *sequence {
	return &sequence{owner: as, client: id, generation: as.generation, lowestOpen: 1, next: 1}
}

// canBegin reports whether the sequence can open another attempt. Its owner's mu must be held.
func (id *sequence) canBegin() bool {
	retired := id.generation != id.owner.generation
	exhausted := id.next > maxNext
	full := id.next-id.lowestOpen >= sema.MaxOpenAttempts
	return !retired && !exhausted && !full
}

func bit(seq uint64) (word int, mask uint64) {
	seq %= sema.MaxOpenAttempts
	return int(seq / 64), 1 << (seq % 64)
}

func (as *attempts) begin() Attempt {
	as.mu.Lock()
	defer as.mu.Unlock()
	id := as.current
	for !id.canBegin() {
		if last := len(as.idle) - 1; last >= 0 {
			id = as.idle[last]
			as.idle = as.idle[:last]
		} else {
			id = as.newSequence(NewClientID())
		}
		as.current = id
	}
	noneOpen := id.lowestOpen == id.next
	if noneOpen && as.numbering == withSkips {
		id.next += randomSkip()
		id.lowestOpen = id.next
	}
	a := Attempt{from: id, seq: id.next}
	word, mask := bit(a.seq)
	id.open[word] |= mask
	id.next++
	return a
}

// recordFinished records that a is the nth attempt of its acquire that failed with [sema.ErrAttemptFinished], and
// reports whether the acquire may make another. The caller must not undo a, whose lock another copy may hold.
func (a Attempt) recordFinished(n int) (tryAgain bool) {
	if n == retireAfter {
		a.from.retireGeneration()
	}
	return n < retireAfter+maxFinished
}

// retireGeneration prevents new attempts under this client ID, and under the others that may have been copied with it.
func (id *sequence) retireGeneration() {
	as := id.owner
	as.mu.Lock()
	defer as.mu.Unlock()
	if id.generation == as.generation { // concurrent acquires move to the same new ID
		as.generation++
	}
}

// end closes an attempt whose outcome is known or no longer needed. The attempt may already be closed.
func (a Attempt) end() {
	id := a.from
	id.owner.mu.Lock()
	defer id.owner.mu.Unlock()
	if a.seq < id.lowestOpen { // its bit may have been reused by a later attempt
		return
	}
	word, mask := bit(a.seq)
	id.open[word] &^= mask
	for id.lowestOpen < id.next {
		if word, mask := bit(id.lowestOpen); id.open[word]&mask != 0 {
			return
		}
		id.lowestOpen++
	}
	if id != id.owner.current {
		id.owner.idle = append(id.owner.idle, id)
	}
}

// toRequest returns the attempt in the form that requests carry. A closed attempt can only be used in
// an undo.
func (a Attempt) toRequest() sema.Attempt {
	ack := a.from.owner.ack(a.from)
	ack.Seq = a.seq
	ack.LowestOpen = min(ack.LowestOpen, a.seq)
	return ack
}

// ack returns the acknowledgment that requests other than acquires carry, which lets the cluster
// discard the outcomes that the client has received. id may belong to another attempts value, such as
// the one for waits. A nil id means the current sequence.
func (as *attempts) ack(id *sequence) sema.Attempt {
	if id != nil && id.owner != as {
		return id.owner.ack(id)
	}
	as.mu.Lock()
	defer as.mu.Unlock()
	if id == nil {
		id = as.current
	}
	return sema.Attempt{Client: id.client, LowestOpen: id.lowestOpen}
}
