package leader

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/wire"
)

// A TouchAll request that is too large for one proposal is a bulk renewal. It bypasses the proposal queue and gets log
// entries of its own, which the proposer pipelines. Other commands therefore do not queue behind it, and it does not
// cost a round trip per entry. Concurrent bulk renewals take turns, one entry each.
const (
	// maxBulkEntries and maxBulkBytes limit the bulk entries in flight. They keep a healthy follower less than one
	// AppendEntries request behind, and bound the delay that other entries see on a slow link.
	maxBulkEntries = 32
	maxBulkBytes   = 1 << 20
	// bulkPace is the commit latency that justifies one more bulk entry in flight. It exceeds the time that it takes
	// to store and apply an entry, so pipelining hides network latency but builds no backlog on a fast network.
	bulkPace = 4 * time.Millisecond
)

// bulkQueue hands the proposals of bulk renewals to the proposer.
type bulkQueue struct {
	next    chan *proposal // unbuffered, so that callers are served in turn
	waiting atomic.Int64   // commands of the callers that are blocked on next
}

// bulkWindow tracks the bulk entries in flight. Only the proposer uses it.
type bulkWindow struct {
	entries, bytes int
	latency        time.Duration // commit latency of the latest entry of any kind
}

// isFull reports whether the next bulk entry must wait for an earlier one.
func (w *bulkWindow) isFull() bool {
	if failpoint.On(failpoint.WholeRenewal) {
		return w.entries > 0
	}
	return w.entries >= min(1+int(w.latency/bulkPace), maxBulkEntries) || w.bytes >= maxBulkBytes
}

// nextBulk returns the channel of bulk proposals, or nil while the window is full.
func (l *Leader) nextBulk(f *inFlight) <-chan *proposal {
	if f.bulk.isFull() {
		return nil
	}
	return l.bulk.next
}

// proposeBulk proposes p as an entry of its own, unless its caller has canceled it or the term has ended.
func (l *Leader) proposeBulk(f *inFlight, p *proposal) {
	l.raft.AwaitTransfer(l.ctx)
	if l.ctx.Err() != nil || !p.claim() {
		return // awaitResults returns the error
	}
	e := newEntry(p)
	e.bulk = true
	l.proposeEntry(e)
	f.bulk.entries++
	f.bulk.bytes += len(e.data)
	f.entries <- e
}

// enqueueBulk blocks until the proposer takes p. It returns [sema.ErrOverloaded] if too many renewals are waiting
// already, or if cutoff fires first.
func (l *Leader) enqueueBulk(ctx context.Context, p *proposal, cutoff <-chan time.Time) error {
	n := int64(len(p.commands))
	defer l.bulk.waiting.Add(-n)
	if l.bulk.waiting.Add(n) > MaxQueued {
		l.countOverload(n)
		return sema.ErrOverloaded
	}
	select {
	case l.bulk.next <- p:
		return nil
	case <-cutoff:
		return sema.ErrOverloaded
	case <-ctx.Done():
		return apierror.FromContext(ctx)
	case <-l.ended:
		return l.env.NotLeader()
	}
}

// TouchAll implements [wire.Backend] for a valid request. It renews the locks in request order.
// After half of the time until the deadline it rejects the remaining ones with [sema.ErrOverloaded], so
// that the caller learns in time which locks were renewed.
func (l *Leader) TouchAll(ctx context.Context, req wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	r := renewal{leader: l, req: &req, outcomes: make([]wire.TouchOutcome, 0, len(req.Holds))}
	r.run(ctx)
	tried := func(o wire.TouchOutcome) bool {
		return !errors.Is(o.Err, sema.ErrNotLeader) || errors.Is(o.Err, sema.ErrOutcomeUnknown)
	}
	if len(r.outcomes) > 0 && !slices.ContainsFunc(r.outcomes, tried) {
		return nil, l.env.NotLeader() // nothing was proposed, so the request can be forwarded
	}
	if slices.Contains(r.restricted, true) {
		if err := l.checkTerm(); err != nil {
			for i, restricted := range r.restricted {
				if restricted {
					r.outcomes[i] = wire.TouchOutcome{Err: err}
				}
			}
		}
	}
	return r.outcomes, nil
}

// renewal is a TouchAll request in progress.
type renewal struct {
	leader     *Leader
	req        *wire.TouchAllRequest
	pending    []*proposal // submitted but not yet in outcomes, oldest first
	outcomes   []wire.TouchOutcome
	restricted []bool // the result of restrictToOwn for each command; empty if the caller has no account
}

// run submits the renewals until the first error, and records an outcome for every lock.
func (r *renewal) run(ctx context.Context) {
	bulk := len(r.req.Holds) > MaxProposalCommands
	var cutoff <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok && bulk && !failpoint.On(failpoint.WholeRenewal) {
		cutoff = time.After(time.Until(deadline) / 2)
	}
	var err error
	for holds := range slices.Chunk(r.req.Holds, maxEntryCommands) {
		if len(r.pending) > maxBulkEntries {
			r.collect(ctx)
		}
		p := newProposal(r.commands(holds)...)
		switch {
		case ctx.Err() != nil:
			err = apierror.FromContext(ctx)
		case bulk:
			err = r.leader.enqueueBulk(ctx, p, cutoff)
		default:
			err = r.leader.enqueue(p)
		}
		if err != nil {
			break
		}
		r.pending = append(r.pending, p)
	}
	for len(r.pending) > 0 {
		r.collect(ctx)
	}
	for len(r.outcomes) < len(r.req.Holds) {
		r.outcomes = append(r.outcomes, wire.TouchOutcome{Err: err})
	}
}

// commands returns the commands that renew holds.
func (r *renewal) commands(holds []wire.HoldID) []fsm.Command {
	commands := make([]fsm.Command, len(holds))
	for i, h := range holds {
		commands[i] = fsm.Command{Kind: fsm.Touch, Name: h.Name, Token: h.Token, Attempt: r.req.Attempt}
		if r.req.Account != nil {
			r.restricted = append(r.restricted, r.leader.restrictToOwn(&commands[i], r.req.Account))
		}
		_ = r.leader.dropClientIfFull(&commands[i]) // never fails for a renewal
	}
	return commands
}

// collect waits for the oldest pending proposal and records its outcomes.
func (r *renewal) collect(ctx context.Context) {
	p := r.pending[0]
	r.pending = slices.Delete(r.pending, 0, 1)
	results, err := r.leader.awaitResults(ctx, p)
	for i := range p.commands {
		outcome := wire.TouchOutcome{Err: err}
		if err == nil {
			info := &results[i].Info
			outcome = wire.TouchOutcome{ExpiresAt: info.ExpiresAt, CreatedAt: info.CreatedAt, Err: results[i].Err}
			if info.HasDetails() {
				outcome.Cutoff = info.Cutoff().Reason
			}
		}
		r.outcomes = append(r.outcomes, outcome)
	}
}
