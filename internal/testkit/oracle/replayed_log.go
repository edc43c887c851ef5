package oracle

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/fsmsnapshot"
)

// Journal is the cluster's complete committed log, in index order, as read from the nodes' disks.
// It contains only state machine entries. A nil Journal means that no log is available.
type Journal []Entry

// Entry is one entry of the log.
type Entry struct {
	Index, Term uint64
	At          time.Duration // when a node first stored it, as an offset from the start of the history
	Batch       fsm.Batch
	// Loaded is set if a node loaded a snapshot of the state after this entry, to restore or send it.
	Loaded bool
}

// replayedLog is the result of applying a journal to a state machine.
type replayedLog struct {
	grants map[uint64]granted  // by token
	tokens map[string][]uint64 // of the grants, by name
	ended  map[uint64]ending   // by token
	// grantedTo has the tokens of each requester, with the first name of a multi-lock.
	grantedTo map[requester][]uint64
	cutOff    map[uint64]time.Duration // by token: when the first renewal after its cutoff was stored
	// lost has the first command, by token, after which the holder could not use the lock. That precedes
	// its end if the lock was kept for its minimum hold time.
	lost      map[uint64]ending
	released  map[uint64][]time.Duration  // by token: when the successful releases with that token were stored
	refused   map[requester]time.Duration // when the first acquire that the leader ordered the log to reject was stored
	queues    map[requester]*queueHistory
	requested map[sema.Attempt]requester // Client and Seq only
	waiting   map[uint64]bool            // the tickets that are still queued at the end
	// slowStarts is the result of the function of that name.
	slowStarts []slowStart
	// levelAt is when each feature level was reached, or 0 if it never was.
	levelAt [fsm.Level + 1]time.Duration
	quotas  quotaCheck
	logCheck
}

// granted is a hold, and the entry that granted it.
type granted struct {
	requester // with the first name of a multi-lock
	parts     []part
	entry     Entry
}

// includes reports whether the hold belongs to the owner and includes the name.
func (g granted) includes(r requester) bool {
	return g.owner == r.owner && indexOf(g.parts, r.name) >= 0
}

// ending is the command that ended a hold.
type ending struct {
	by        fsm.Kind
	finished  bool // it had been released earlier, and was retained for its minimum hold time
	byAttempt bool // the command was a release that named the attempt instead of the token
	entry     Entry
}

// String describes what ended the lock.
func (e ending) String() string {
	if e.finished && e.by != fsm.ForceRelease {
		return "the end of its minimum hold time"
	}
	return commandTexts[e.by]
}

// requester is an owner and the semaphore that it requested. It is unique for each acquire in a
// history.
type requester struct{ name, owner string }

// queueHistory records a requester's time in the queue, if any.
type queueHistory struct {
	tickets map[uint64]bool // by number
	left    bool            // it left the queue, or the leader canceled its ticket
	grants  int             // may exceed one: if the leader revokes a grant, the client acquires again
}

var commandTexts = map[fsm.Kind]string{fsm.Acquire: "an acquire that reclaimed it", fsm.Release: "a release",
	fsm.Expire: "its expiry", fsm.ForceRelease: "a forced release", fsm.Cancel: "a cancellation by the leader",
	fsm.Swap: "a swap"}

// replay applies a journal to a new state machine.
func replay(j Journal, l Limits) (*replayedLog, error) {
	replayed := &replayedLog{grants: map[uint64]granted{}, tokens: map[string][]uint64{}, ended: map[uint64]ending{},
		lost: map[uint64]ending{}, released: map[uint64][]time.Duration{}, refused: map[requester]time.Duration{},
		queues: map[requester]*queueHistory{}, requested: map[sema.Attempt]requester{}, waiting: map[uint64]bool{},
		grantedTo: map[requester][]uint64{}, cutOff: map[uint64]time.Duration{}, quotas: newQuotaCheck(),
		slowStarts: slowStarts(j), logCheck: newLogCheck(cmp.Or(l.Overstay, 30*time.Second))}
	machine := fsm.New()
	term := uint64(0)
	reservations := 0
	for _, e := range j {
		if e.Term != term && reservations > 0 {
			replayed.coverage.Failovers++
		}
		term = e.Term
		data, err := fsm.AppendBatch(nil, e.Batch)
		if err != nil {
			return nil, fmt.Errorf("journal entry %d: %w", e.Index, err)
		}
		results, ok := machine.Apply(&raft.Log{Type: raft.LogCommand, Index: e.Index, Term: e.Term, Data: data}).([]fsm.Result)
		if !ok {
			return nil, fmt.Errorf("journal entry %d halts the state machine: %w", e.Index, machine.Err())
		}
		replayed.logCheck.advance(machine.Clock())
		replayed.floor.advance(e, machine)
		for i, r := range results {
			replayed.addRequest(e.Batch.Commands[i])
			replayed.addCommand(e, e.Batch.Commands[i], r)
			replayed.logCheck.checkCommand(e, e.Batch.Commands[i], r)
			replayed.quotas.addCommand(e.Batch.Commands[i], r)
		}
		replayed.checkQuotas(e, machine)
		reservations = replayed.checkState(e, machine)
		if reservations > 0 && e.Loaded {
			replayed.coverage.Snapshots++
		}
		worthRestoring := reservations > 0 || replayed.coverage.LimitChanges > 0
		if worthRestoring && e.Loaded {
			if machine, err = restored(machine); err != nil {
				return nil, fmt.Errorf("the snapshot after journal entry %d: %w", e.Index, err)
			}
			if n := replayed.checkState(e, machine); n != reservations {
				replayed.reporter(e)("the state has %d reservations, but its restored snapshot has %d", reservations, n)
			}
		}
	}
	machine.Tickets(0, math.MaxInt, func(p fsm.Place) { replayed.waiting[p.Number] = true })
	return replayed, nil
}

// restored returns a state machine that was restored from a snapshot of m.
func restored(m *fsm.Machine) (*fsm.Machine, error) {
	data, err := fsmsnapshot.Of(m)
	if err != nil {
		return nil, err
	}
	m = fsm.New()
	return m, m.Restore(io.NopCloser(bytes.NewReader(data)))
}

func (l *replayedLog) addCommand(e Entry, c fsm.Command, r fsm.Result) {
	attempt := sema.Attempt{Client: c.Attempt.Client, Seq: c.Attempt.Seq}
	for level := c.Level(); level > fsm.LevelBase && l.levelAt[level] == 0; level-- {
		l.levelAt[level] = e.At
	}
	switch {
	case errors.As(r.Err, new(*sema.CutoffError)):
		l.cutOff[c.Token] = cmp.Or(l.cutOff[c.Token], e.At)
	case r.Err != nil:
	case c.Kind == fsm.Swap && r.Swap.Applied && !r.Swap.Repeated:
		for i, step := range c.Swap.Steps {
			if token := r.Swap.Keys[i].Token; step.Action == fsm.SwapGrant && token != 0 {
				l.grant(e, sema.Info{Name: step.Name, Owner: step.Owner, Token: token})
			}
		}
	case c.Kind == fsm.Acquire:
		by := requester{c.Name, c.Owner}
		l.requested[attempt] = by
		if _, again := l.refused[by]; !again && c.Token == fsm.NoHold && r.Info.Status != sema.Acquired {
			l.refused[by] = e.At
		}
		if r.Info.Status == sema.Acquired {
			l.grant(e, r.Info)
		}
		if r.Ticket != 0 {
			l.queue(by).tickets[r.Ticket] = true
		}
	case c.Kind == fsm.Cancel && r.Ticket != 0, c.Kind == fsm.Release && c.Token == 0:
		if by, ok := l.requested[attempt]; ok && indexOf(l.partsOf(by), c.Name) >= 0 {
			l.queue(by).left = true
		}
	}
	keptForMinimum := r.Ended == 0 && r.Finished
	if c.Kind == fsm.Release && c.Token != 0 && r.Err == nil && (r.Ended == c.Token || keptForMinimum) {
		l.released[c.Token] = append(l.released[c.Token], e.At)
		l.lose(c.Token, ending{by: c.Kind, entry: e})
	}
	for _, f := range effects(r) {
		if f.Ended != 0 {
			l.ended[f.Ended] = ending{by: c.Kind, finished: f.Finished, byAttempt: c.Kind == fsm.Release && c.Token == 0, entry: e}
			l.lose(f.Ended, l.ended[f.Ended])
		}
		if f.Granted != nil {
			l.grant(e, f.Granted.Info)
		}
	}
}

// lose records that the holder can no longer use a lock, unless that is already recorded.
func (l *replayedLog) lose(token uint64, end ending) {
	if _, again := l.lost[token]; !again {
		l.lost[token] = end
	}
}

// effects returns all effects of a command on locks, starting with the primary one.
func effects(r fsm.Result) []fsm.Effect {
	return append([]fsm.Effect{{Ended: r.Ended, Held: r.Held, Finished: r.Finished, Granted: r.Granted}}, r.More.All()...)
}

func (l *replayedLog) grant(e Entry, info sema.Info) {
	if _, again := l.grants[info.Token]; !again {
		parts := l.partsOf(requester{info.Name, info.Owner})
		by := requester{parts[0].name, info.Owner}
		l.grants[info.Token] = granted{requester: by, parts: parts, entry: e}
		l.grantedTo[by] = append(l.grantedTo[by], info.Token)
		for _, p := range parts {
			l.tokens[p.name] = append(l.tokens[p.name], info.Token)
		}
		l.queue(by).grants++
	}
}

func (l *replayedLog) queue(by requester) *queueHistory {
	q := l.queues[by]
	if q == nil {
		q = &queueHistory{tickets: map[uint64]bool{}}
		l.queues[by] = q
	}
	return q
}

// describe returns lines about the hold with this token.
func (l *replayedLog) describe(token uint64) []string {
	if l == nil {
		return nil
	}
	var lines []string
	if g, ok := l.grants[token]; ok {
		lines = append(lines, fmt.Sprintf("the log: token %d was granted to %s by entry %d (term %d), stored at %s",
			token, g.owner, g.entry.Index, g.entry.Term, clock(g.entry.At)))
	} else {
		lines = append(lines, fmt.Sprintf("the log: token %d was never granted", token))
	}
	if e, ok := l.ended[token]; ok {
		lines = append(lines, fmt.Sprintf("the log: token %d was ended by %s in entry %d (term %d), stored at %s",
			token, e, e.entry.Index, e.entry.Term, clock(e.entry.At)))
	}
	return lines
}
