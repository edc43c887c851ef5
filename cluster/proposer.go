package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/fsm"
)

const (
	// MaxQueued is the capacity of the proposal queue, in commands. Further commands get
	// sema.ErrOverloaded.
	maxQueued = 64 * fsm.MaxCommands
	// enqueueTimeout is how long Raft may take to accept an entry.
	enqueueTimeout = 5 * time.Second
)

const (
	// An entry is proposed without waiting for earlier ones if fewer than maxEntriesInFlight are
	// outstanding and they have fewer than smallCommands commands in total.
	maxEntriesInFlight = 4
	smallCommands      = 8
)

// propose runs the proposer. It takes all commands that arrived while the previous entry was being
// committed, stamps them with cluster time, and proposes them as one entry. This is group commit
// (Gawlick and Kinkade, 1985): the size of entries adapts to the load, and no timer delays a lone
// command.
//
// Small entries are pipelined, so a lock can be handed over before its previous holder has queued
// again. After a large entry the proposer briefly waits for its callers' next requests; see
// [batchWait].
func (l *leader) propose() {
	const capacity = maxEntriesInFlight + maxBulkEntries
	f := inFlight{entries: make(chan *entry, capacity), completed: make(chan completedEntry, capacity)}
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		for e := range f.entries {
			l.completeEntry(e, f.completed)
		}
	}()
	l.proposeEntries(&f)
	close(f.entries)
	<-finished
	close(l.ended)
	l.waiters.EndAll(l.node.notLeader())
	for { // enqueue rejects any later proposal, because l.ended is closed
		select {
		case p := <-l.queue:
			p.reject(l.node.notLeader())
		default:
			return
		}
	}
}

// inFlight tracks the entries that are proposed but not yet completed.
type inFlight struct {
	entries   chan *entry // in log order; sending never blocks
	completed chan completedEntry
	count     int // entries
	commands  int
	batching  batchWait
	bulk      bulkWindow // bulk entries are not included in count and commands
}

// A completedEntry notifies the proposer that an entry was applied or has failed.
type completedEntry struct {
	commands  int
	bytes     int
	bulk      bool
	returning int           // callers that may send another request at once
	took      time.Duration // from proposing the entry until its result
}

// isFull reports whether the next entry must wait for an earlier one to complete.
func (f *inFlight) isFull() bool {
	return f.count == maxEntriesInFlight || f.count > 0 && f.commands >= smallCommands
}

// add tracks an entry that was just proposed. The caller must have checked isFull.
func (f *inFlight) add(e *entry) {
	f.count, f.commands = f.count+1, f.commands+len(e.commands)
	f.entries <- e
}

// done removes a completed entry. waiting is the number of commands queued for the next one.
func (f *inFlight) done(done completedEntry, waiting int) {
	if f.bulk.latency = done.took; done.bulk {
		f.bulk.entries, f.bulk.bytes = f.bulk.entries-1, f.bulk.bytes-done.bytes
		return
	}
	f.count, f.commands = f.count-1, f.commands-done.commands
	if done.returning >= smallCommands {
		f.batching.expect(done.returning+waiting, done.took)
	}
}

// proposeEntries proposes entries until the term ends.
func (l *leader) proposeEntries(f *inFlight) {
	var next *proposal // the proposal that did not fit into the last entry
	for {
		if next == nil {
			select {
			case <-l.ctx.Done():
				return
			case done := <-f.completed:
				f.done(done, 0)
				continue
			case p := <-l.nextBulk(f):
				l.proposeBulk(f, p)
				continue
			case <-l.clockEntryDue:
				l.proposeClockEntry(f)
				continue
			case next = <-l.queue:
			}
		}
		for f.isFull() {
			select {
			case done := <-f.completed:
				f.done(done, len(next.commands)+int(l.queued.Load()))
			case p := <-l.nextBulk(f):
				l.proposeBulk(f, p)
			}
		}
		l.awaitBatch(&f.batching, len(next.commands))
		runtime.Gosched() // let callers that are about to enqueue a command join this entry
		l.node.raft.AwaitTransfer(l.ctx)
		if l.ctx.Err() != nil {
			next.reject(l.node.notLeader())
			return
		}
		var e *entry
		if e, next = l.nextEntry(next); len(e.batch) > 0 {
			f.add(l.proposeEntry(e))
		}
	}
}

// proposeClockEntry proposes an entry without commands. If too many entries are in flight it does nothing, and the entry
// is requested again at the next tick.
func (l *leader) proposeClockEntry(f *inFlight) {
	l.node.raft.AwaitTransfer(l.ctx)
	if l.ctx.Err() == nil && !f.isFull() {
		f.add(l.proposeEntry(newEntry()))
	}
}

// nextEntry builds an entry from first and the queued proposals. These are concurrent, so any order is valid. Commands
// that reclaim an expired lock go last, so that a renewal in the same entry saves the lock. left is the first proposal
// that did not fit.
func (l *leader) nextEntry(first *proposal) (e *entry, left *proposal) {
	e = newEntry()
	now := time.Now()
	size := 0
	for p := first; p != nil; {
		if size += len(p.commands); size > maxEntryCommands {
			left = p
			break
		}
		l.queued.Add(-int64(len(p.commands)))
		switch {
		case !p.claim(): // the caller gave up
			size -= len(p.commands)
			l.countPending(p, -1)
		case p.isLate(now): // the caller's deadline has passed
			size -= len(p.commands)
			l.countPending(p, -1)
			p.resolve(nil, context.DeadlineExceeded)
		case reclaimsExpired(p.last()):
			e.expiries = append(e.expiries, p)
		default:
			e.batch = append(e.batch, p)
		}
		select {
		case p = <-l.queue:
		default:
			p = nil
		}
	}
	e.batch = append(e.batch, e.expiries...)
	return e, left
}

func reclaimsExpired(c *fsm.Command) bool {
	return c.Kind == fsm.Expire || c.Kind == fsm.Acquire && c.Token != 0
}

// completeEntry waits until an entry is applied and completes its proposals.
func (l *leader) completeEntry(e *entry, completed chan<- completedEntry) {
	results, err := l.awaitEntry(e)
	l.node.tracer.endEntrySpan(e, err)
	e.took = l.node.cfg.Host.Clock.Monotonic() - e.proposedAt
	done := completedEntry{commands: len(e.commands), bytes: len(e.data), bulk: e.bulk, took: e.took}
	if e.err == nil {
		done.returning = e.singleCommands()
	}
	completed <- done
	counters := l.node.counters
	if counters.enabled && err == nil && len(e.commands) > 0 {
		counters.entry(e, results) // first, because a caller may read the metrics as soon as it has its response
	}
	kept := err != nil // Raft may still apply a failed entry, so it cannot be reused
	for _, p := range e.batch {
		l.countPending(p, -1)
		if err != nil {
			p.resolve(nil, err)
			continue
		}
		n := len(p.commands)
		for i := range n {
			l.trackResult(&p.commands[i], &results[i])
		}
		kept = kept || p.request == nil // such a proposal retains results, which belong to the entry
		p.resolve(results[:n:n], nil)
		results = results[n:]
	}
	if !kept {
		e.release()
	}
	l.continueGrants()
}

// trackResult updates the leader's deadline heaps and waiters with the result of a command.
func (l *leader) trackResult(c *fsm.Command, r *fsm.Result) {
	for _, also := range r.More.All() {
		l.trackEnd(also.Ended, also.Finished)
		l.trackGrant(also.Granted)
	}
	l.trackEnd(r.Ended, r.Finished)
	if r.Finished && r.Ended == 0 {
		l.trackEnd(c.Token, false)
		l.releasedDeadlines.add(fsm.Deadline{Name: c.Name, Token: c.Token, At: r.Deadline})
	}
	l.rescanAfterEviction(c, r)
	if r.Err == nil && c.Kind == fsm.Acquire && r.Info.Status == sema.Acquired {
		l.deadlines.add(fsm.Deadline{Name: r.Info.Name, Token: r.Info.Token, At: r.Deadline})
	}
	if c.Kind == fsm.Acquire && r.Ticket != 0 {
		l.trackContended(&r.Info, r.Deadline)
	}
	l.trackGrant(r.Granted)
	if r.Err == nil && c.Kind == fsm.Release && c.Token == 0 {
		l.waiters.Canceled(c.Attempt)
	}
}

// trackEnd removes a lock that has ended from the heaps, unless token is 0. finished is true if the
// lock had been released during its minimum hold time.
func (l *leader) trackEnd(token uint64, finished bool) {
	switch {
	case token == 0:
	case finished:
		l.releasedDeadlines.remove(token)
	default:
		l.deadlines.remove(token)
		l.contendedDeadlines.remove(token)
	}
}

// trackGrant tracks a lock that was granted to a waiter, and responds to the waiting call. g may be
// nil.
func (l *leader) trackGrant(g *fsm.Grant) {
	if g == nil {
		return
	}
	l.deadlines.add(fsm.Deadline{Name: g.Info.Name, Token: g.Info.Token, At: g.Deadline})
	if g.Info.Waiting > 0 {
		l.trackContended(&g.Info, g.Deadline)
	}
	l.waiters.Granted(g)
}

// trackContended records that a lock has waiters.
func (l *leader) trackContended(lock *sema.Info, deadline fsm.Time) {
	if !lock.HasTerms() {
		l.contendedDeadlines.add(fsm.Deadline{Name: lock.Name, Token: lock.Token, At: deadline})
		return
	}
	l.sharedQueues.add(lock.Name)
}

// proposeEntry submits an entry to Raft. The caller must then call awaitEntry.
func (l *leader) proposeEntry(e *entry) *entry {
	for _, p := range e.batch {
		e.commands = append(e.commands, p.commands...)
	}
	l.node.tracer.beginEntrySpan(e)
	e.proposedAt = l.node.cfg.Host.Clock.Monotonic()
	e.stamp = l.stamp()
	if e.encoded, e.err = fsm.AppendBatch(e.encoded[:0], fsm.Batch{Stamp: e.stamp, Commands: e.commands}); e.err != nil {
		return e
	}
	e.data = bytes.Clone(e.encoded) // without spare capacity, because Raft retains it for a long time
	l.node.ownEntries.add(e)
	e.future = l.node.raft.Apply(e.data, enqueueTimeout)
	consensus.EndWith(e.future, l.raftGone)
	return e
}

// awaitEntry waits for the results of an entry. It keeps waiting after the term has ended, because the
// callers need to know the outcome of their commands.
func (l *leader) awaitEntry(e *entry) ([]fsm.Result, error) {
	if e.err != nil {
		return nil, e.err
	}
	err := e.future.Error()
	l.node.ownEntries.remove(e)
	if err != nil {
		return nil, l.applyError(err)
	}
	results, ok := e.future.Response().([]fsm.Result)
	if !ok {
		return nil, &sema.OutcomeUnknownError{Cause: fmt.Errorf("the state machine stopped: %v", e.future.Response())}
	}
	e.results = results
	l.lease.confirm(e.proposedAt)
	return results, nil
}

// applyError converts a Raft error to the error for an entry's callers. If Raft did not accept the
// entry, nothing happened and they may retry. In all other cases the outcome is unknown.
func (l *leader) applyError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return l.node.notLeader()
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return sema.ErrOverloaded
	case errors.Is(err, raft.ErrRaftShutdown) && l.node.Err() == nil:
		err = errResultLost
	}
	return &sema.OutcomeUnknownError{Cause: err}
}
