package fsm

import (
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/semanode/sema"
)

// Limits of a log entry.
const (
	MaxCommands   = 1024    // commands in one batch
	MaxBatchBytes = 1 << 20 // encoded bytes of one batch; MaxCommands of the largest commands fit
)

// MaxWaiting bounds a semaphore's line. Replicas must agree on it: a change is a
// new version of the log.
const MaxWaiting = 100_000

// ClientRetention is how long, in cluster time, a silent client is remembered
// at the least; at the most it is twice that.
const ClientRetention = time.Hour

// Time is cluster time: nanoseconds since the cluster was founded during which
// it had a leader.
type Time int64

// Add returns t+d, and the end of time instead of an overflow.
func (t Time) Add(d time.Duration) Time {
	if sum := t + Time(d); sum >= t || d < 0 {
		return sum
	}
	return Time(1<<63 - 1)
}

// Stamp is what the leader writes on a batch.
type Stamp struct {
	Term  uint64 // the leader's Raft term
	Clock Time   // cluster time
	Wall  int64  // wall-clock time, Unix nanoseconds; for people
}

// Batch is the content of one log entry. A batch without commands moves the
// clock and is a barrier.
type Batch struct {
	Stamp
	Commands []Command
}

// Kind says what a command does. Numbers are on disk: append only.
type Kind uint8

// The kinds of commands.
const (
	Acquire      Kind = 1 // take the semaphore, wait for it, or end the overdue hold that the leader saw
	Touch        Kind = 2 // move the deadline of the hold with this token
	Release      Kind = 3 // free the hold with this token, or the hold or ticket of this attempt
	Expire       Kind = 4 // end the hold with this token if it is overdue since this deadline
	ForceRelease Kind = 5 // end the hold with this token, whoever asks
	Query        Kind = 6 // tell who holds
	Cancel       Kind = 7 // take back what this attempt has as long as nobody was told: its ticket, or the hold with this token
)

func (k Kind) known() bool { return k >= Acquire && k <= Cancel }

// Command is one thing to do. Which fields matter depends on its kind.
type Command struct {
	Kind    Kind
	Name    string
	Owner   string        // Acquire
	Timeout time.Duration // Acquire
	// Token names a hold. For Acquire, together with Deadline: the overdue hold
	// that the leader saw, or zero for none.
	Token    uint64
	Deadline Time         // Acquire, Expire
	Attempt  sema.Attempt // Acquire, Touch, Release, Cancel
	// Wait makes an Acquire that cannot be granted take a ticket in the line. It
	// needs an attempt, and Token and Deadline are of no matter to it. An Expire with
	// Wait is for the head of the line: where several hold, it ends all overdue holds
	// that are in its way, and none if that does not let it in.
	Wait bool
	// Account, unless nil, is on whose account an Acquire counts. Beyond its limits the
	// answer is a [sema.LimitError], and the attempt is not decided.
	Account *Account
	// Terms, unless nil, are those of an Acquire that is not an exclusive lock.
	Terms *sema.Terms
}

// check holds a command to what the format can carry, which is less than a
// valid command: what the commands of a batch ask for is for Apply to judge.
func (c *Command) check() error {
	switch {
	case !c.Kind.known():
		return fmt.Errorf("unknown kind %d", c.Kind)
	case len(c.Name) > sema.MaxNameBytes || !utf8.ValidString(c.Name):
		return sema.ValidateName(c.Name)
	case len(c.Owner) > sema.MaxOwnerBytes || !utf8.ValidString(c.Owner):
		return sema.ValidateOwner(c.Owner)
	case c.Deadline < 0:
		return fmt.Errorf("negative deadline %d", c.Deadline)
	}
	if c.Terms != nil {
		if err := c.Terms.Validate(); err != nil {
			return err
		}
	}
	if c.Account != nil {
		return c.Account.check()
	}
	return nil
}

func appendCommand(dst []byte, c *Command) []byte {
	dst = appendUint(dst, 1, uint64(c.Kind))
	dst = appendText(dst, 2, c.Name)
	dst = appendText(dst, 3, c.Owner)
	dst = appendUint(dst, 4, uint64(c.Timeout))
	dst = appendUint(dst, 5, c.Token)
	dst = appendUint(dst, 6, uint64(c.Deadline))
	dst = appendClient(dst, 7, c.Attempt.Client)
	dst = appendUint(dst, 8, c.Attempt.Seq)
	dst = appendUint(dst, 9, c.Attempt.LowestOpen)
	dst = appendBool(dst, 10, c.Wait)
	if c.Account != nil {
		dst = appendMessage(dst, 11, c.Account.append)
	}
	if c.Terms != nil {
		dst = appendMessage(dst, 12, func(dst []byte) []byte { return appendTerms(dst, c.Terms) })
	}
	return dst
}

func (c *Command) decode(body []byte) error {
	f := fields{rest: body}
	for f.next() {
		switch f.num {
		case 1:
			f.uint8((*uint8)(&c.Kind))
		case 2:
			f.text(&c.Name, sema.MaxNameBytes)
		case 3:
			f.text(&c.Owner, sema.MaxOwnerBytes)
		case 4:
			f.int((*int64)(&c.Timeout))
		case 5:
			f.uint(&c.Token)
		case 6:
			f.time(&c.Deadline)
		case 7:
			f.client(&c.Attempt.Client)
		case 8:
			f.uint(&c.Attempt.Seq)
		case 9:
			f.uint(&c.Attempt.LowestOpen)
		case 10:
			f.bool(&c.Wait)
		case 11:
			if f.again {
				f.fail("duplicate field 11")
				break
			}
			c.Account = new(Account)
			f.message(c.Account.decode)
		case 12:
			f.terms(&c.Terms)
		default:
			f.unknown("command")
		}
	}
	switch {
	case f.err != nil || c.Kind.known():
	case c.Kind == 0:
		f.fail("command has no kind")
	default:
		f.failNew("unknown command kind %d", c.Kind)
	}
	return f.err
}

// Result is the answer to one command.
type Result struct {
	// Info answers Acquire, Touch and Query, and describes the hold that
	// ForceRelease or Expire ended. A Release has none: Ended says it all.
	Info sema.Info
	// Err is nil or one of the errors of package sema.
	Err error
	// Deadline of the hold that was granted, touched, found by Query or stands
	// before a ticket.
	Deadline Time
	// Ended is the token of the hold that this command ended, or zero.
	Ended uint64
	// Held is how long that hold stood, by the wall clock as the log has it.
	Held time.Duration
	// New reports whether an Acquire was granted its hold by this command. A retry is told
	// of the same hold again.
	New bool
	// Granted is the hold that went to the head of the line, because of this command, or nil.
	Granted *Grant
	// More is what else became of holds: more than one ended, or more were granted in line. What an entry
	// does before its first command, see [Machine.Unserved], is told with that one.
	More *Effects
	// Finished is true if the hold was released before its least duration was over: it stands until Deadline
	// or, with Ended, it has ended now.
	Finished bool
	// Ticket is the number of the ticket that an Acquire with Wait has, or that a
	// Cancel took away, or zero. With an Acquire, Info is then that of the hold that
	// it waits for.
	Ticket uint64
}

// Effects are a list that leaves a [Result] comparable. Nil is an empty one.
type Effects struct{ list []Effect }

// NewEffects returns these effects, nil for none.
func NewEffects(list ...Effect) *Effects {
	if len(list) == 0 {
		return nil
	}
	return &Effects{list}
}

// All returns the effects in their order.
func (e *Effects) All() []Effect {
	if e == nil {
		return nil
	}
	return e.list
}

// Effect is a hold that ended, the grant that followed from that, or both.
type Effect struct {
	Ended uint64        // as in [Result]
	Held  time.Duration // likewise
	// Finished is true if the hold had been released before.
	Finished bool
	Granted  *Grant
}

// Grant is a hold that somebody was given who waited in line.
type Grant struct {
	Attempt  sema.Attempt // Client and Seq only
	Info     sema.Info    // Status Acquired
	Deadline Time
	Waited   time.Duration // in line, by the wall clock as the log has it
}
