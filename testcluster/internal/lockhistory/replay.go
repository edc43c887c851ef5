// Package lockhistory compares the lock history of a node with the committed log. It derives the expected
// records from the commands and their results, and shares no code with the node's recorder.
package lockhistory

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// A Log holds the locks that a committed log granted.
type Log struct {
	locks   []*lock // in the order of their grants
	byToken map[uint64]*lock
	// wrongClock has the indexes of the entries whose leader had a wrong wall clock, ascending.
	wrongClock []uint64
	// paused is the total time by which the wall clock has advanced without cluster time.
	paused   time.Duration
	timeline timeline

	// The remaining fields describe the entry that is being replayed.
	index    uint64
	clock    fsm.Time
	wall     time.Time
	requests map[sema.Attempt]fsm.Command
}

// A lock is the expected record of one grant.
type lock struct {
	sema.HistoryRecord
	grantIndex, endIndex uint64    // endIndex is 0 while the lock is held
	removedAt            time.Time // of the entry at endIndex; later than the end if the lock had expired

	ttl, atLeast     time.Duration
	expiresAt        time.Time
	deadline, cutoff fsm.Time
	revoked, expired bool
}

func (l *lock) endedBy(index uint64) bool { return l.endIndex != 0 && l.endIndex <= index }

// maxClockError is the error beyond which the wall-clock time of an entry counts as wrong.
const maxClockError = 5 * time.Second

// Replay applies a committed log. The times of its entries count from began.
func Replay(journal oracle.Journal, began time.Time) (*Log, error) {
	log := &Log{byToken: map[uint64]*lock{}, requests: map[sema.Attempt]fsm.Command{}}
	machine := fsm.New()
	for _, e := range journal {
		data, err := fsm.AppendBatch(nil, e.Batch)
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", e.Index, err)
		}
		results, ok := machine.Apply(&raft.Log{Type: raft.LogCommand, Index: e.Index, Term: e.Term, Data: data}).([]fsm.Result)
		if !ok {
			return nil, fmt.Errorf("entry %d: %w", e.Index, machine.Err())
		}
		if log.index != 0 {
			log.paused += max(0, time.Unix(0, machine.Progress().Wall).Sub(log.wall)-time.Duration(machine.Clock()-log.clock))
		}
		log.timeline.add(log.clock, machine.Clock(), machine.Progress().Wall)
		log.index = e.Index
		log.clock = machine.Clock()
		log.wall = time.Unix(0, machine.Progress().Wall).UTC()
		if log.wall.Sub(began.Add(e.At)).Abs() > maxClockError {
			log.wrongClock = append(log.wrongClock, e.Index)
		}
		for i, r := range results {
			log.addCommand(e.Batch.Commands[i], r)
		}
	}
	return log, nil
}

func (log *Log) addCommand(c fsm.Command, r fsm.Result) {
	switch l := log.byToken[c.Token]; {
	case r.Err != nil:
	case c.Kind == fsm.Swap:
		log.swap(c.Swap, r.Swap)
	case c.Kind == fsm.Acquire && r.New:
		log.grant(c, fsm.Grant{Info: r.Info, Deadline: r.Deadline})
	case c.Kind == fsm.Acquire && r.Ticket != 0:
		log.requests[sema.Attempt{Client: c.Attempt.Client, Seq: c.Attempt.Seq}] = c
	case l == nil || l.endIndex != 0:
	case c.Kind == fsm.Touch:
		l.deadline = r.Deadline
		l.expiresAt = log.wall.Add(l.ttl)
	case c.Kind == fsm.Revoke:
		l.revoked = true
	case c.Kind == fsm.ForceRelease:
		log.end(c.Token, sema.EndForced)
	case c.Kind == fsm.Release && r.Finished: // it keeps its permits for its minimum hold time
		l.BlockedUntil = log.wall.Add(time.Duration(r.Deadline - log.clock))
		log.end(c.Token, sema.EndReleased)
	}
	effects := append([]fsm.Effect{{Ended: r.Ended, Granted: r.Granted}}, r.More.All()...)
	for _, f := range effects {
		if f.Granted != nil {
			log.grant(log.requests[f.Granted.Attempt], *f.Granted)
		}
	}
	for _, f := range effects {
		log.end(f.Ended, sema.EndReleased)
	}
}

// swap records the grants and the new TTLs of a swap. Its result lists the locks that it ended as effects.
func (log *Log) swap(args *fsm.SwapArgs, r *fsm.SwapResult) {
	if !r.Applied || r.Repeated {
		return
	}
	for i, step := range args.Steps {
		k := r.Keys[i]
		if step.Action == fsm.SwapGrant {
			log.grant(fsm.Command{Name: step.Name, Owner: step.Owner}, fsm.Grant{Info: sema.Info{Token: k.Token}})
		}
		if l := log.byToken[k.Token]; l != nil && step.Action.SetsTTL() {
			l.ttl = step.TTL
			l.deadline = k.Deadline
			l.expiresAt = log.wall.Add(step.TTL)
		}
	}
}

func (log *Log) grant(c fsm.Command, g fsm.Grant) {
	var terms sema.Terms
	if c.Terms != nil {
		terms = *c.Terms
	}
	l := &lock{grantIndex: log.index, ttl: c.Timeout, expiresAt: log.wall.Add(c.Timeout), deadline: g.Deadline, cutoff: math.MaxInt64,
		HistoryRecord: sema.HistoryRecord{Token: g.Info.Token, Owner: c.Owner, Waited: g.Waited, GrantedAt: log.wall}}
	first := sema.Part{Name: c.Name, Permits: terms.Permits, Weight: terms.Weight, Shared: terms.Shared}
	l.Parts = slices.AppendSeq([]sema.Part{first}, terms.Also.All())
	if terms.AtMost > 0 {
		l.cutoff = log.clock.Add(terms.AtMost)
	}
	l.atLeast = terms.AtLeast
	log.locks = append(log.locks, l)
	log.byToken[l.Token] = l
}

// end records the first command after which a lock is no longer held.
func (log *Log) end(token uint64, cause sema.EndCause) {
	l := log.byToken[token]
	if l == nil || l.endIndex != 0 {
		return
	}
	l.endIndex = log.index
	l.removedAt = log.wall
	held := log.wall.Sub(l.GrantedAt)
	if l.deadline <= log.clock {
		l.expired = true
		cause = sema.EndExpired
		held = min(held, max(l.expiresAt.Sub(l.GrantedAt), l.atLeast))
	}
	switch {
	case cause == sema.EndForced:
	case l.revoked:
		cause = sema.EndRevoked
	case l.cutoff <= min(log.clock, l.deadline):
		cause = sema.EndMaximum
	}
	l.End = cause
	l.Duration = max(0, held)
	if !l.BlockedUntil.After(l.GrantedAt.Add(l.Duration)) { // the wall clock may have been set back
		l.BlockedUntil = time.Time{}
	}
}
