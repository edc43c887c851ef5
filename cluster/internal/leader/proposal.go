package leader

import (
	"context"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/core/apierror"
)

// A proposal is one or more commands that go into the same log entry, in order.
type proposal struct {
	commands []fsm.Command // at most MaxProposalCommands, or maxEntryCommands in a bulk renewal
	// extraNames is the number of names, beyond one per command, that multi-locks and swaps add to the commands.
	extraNames int
	// hasPendingNames and rejection are set by [Leader.applyNameQuota].
	hasPendingNames bool
	rejection       error     // if not nil, it replaces the result of the last command
	priority        bool      // see [Leader.hasPriority]
	clockTokens     bool      // its entry enables clock tokens
	next            *proposal // in the same lane of the queue
	rejectAt        time.Time // see [proposal.limitQueueTime]; usually zero
	// claimed is set by the proposer when it adds the proposal to an entry, or by the caller when it gives up.
	// Whichever sets it first wins.
	claimed atomic.Bool
	// request, if not nil, receives the results. Otherwise they are stored in results and err, and done is closed.
	request *request
	done    chan struct{}
	results []fsm.Result // one per command if err is nil
	err     error
	// onResult, if not nil, is called by the proposer with the first result before done is closed. It must not block.
	onResult func(fsm.Result, error)
	// span is the call's trace span, and inQueue covers the time in the queue. Both are nil if the call is not traced.
	span, inQueue trace.Span
}

const (
	// maxEntryCommands is the maximum number of commands in an entry. The state machine accepts more,
	// but it blocks readers while it applies an entry, and at this size the fixed cost of an entry is
	// already negligible.
	maxEntryCommands = fsm.MaxCommands / 2
	// MaxProposalCommands is the maximum number of commands in a proposal. It is a fraction of
	// maxEntryCommands, so that an entry has space for other proposals too.
	MaxProposalCommands = maxEntryCommands / 2
)

func newProposal(commands ...fsm.Command) *proposal {
	return &proposal{commands: commands, done: make(chan struct{})}
}

// last returns the proposal's last command. If the proposal has an acquire, this is it.
func (p *proposal) last() *fsm.Command { return &p.commands[len(p.commands)-1] }

// weight returns how much of an entry's maxEntryCommands the proposal takes. Counting every name bounds both
// the entry's size and the time to apply it.
func (p *proposal) weight() int { return min(len(p.commands)+p.extraNames, maxEntryCommands) }

// isLate reports whether the caller's deadline has passed, so that proposing the command is pointless.
func (p *proposal) isLate(now time.Time) bool {
	if p.request == nil {
		return false
	}
	deadline := p.request.call.Deadline
	return !deadline.IsZero() && !now.Before(deadline)
}

// limitQueueTime makes the proposer reject a request that has spent half of its time in a backlog. Otherwise a long
// queue would commit every request just after its caller has timed out, and callers could not distinguish a busy leader
// from one that hangs. Waits, renewals and releases are never rejected for their age.
func (p *proposal) limitQueueTime() {
	if r := p.request; r != nil && r.wait == nil && !p.priority && p.last().Kind != fsm.Release && !r.call.Deadline.IsZero() {
		p.rejectAt = r.call.Deadline.Add(-time.Until(r.call.Deadline) / 2)
	}
}

// claim reserves the proposal for an entry. It returns false if the caller has given up.
func (p *proposal) claim() bool { return p.claimed.CompareAndSwap(false, true) }

// cancel abandons the proposal without completing it. It returns false if the proposal is already in an entry and may
// take effect.
func (p *proposal) cancel() bool {
	canceled := p.claim()
	if canceled {
		p.endQueueSpan()
	}
	return canceled
}

// reject completes a request with err, unless it is already in an entry. It ignores other proposals,
// whose callers use [Leader.awaitResults] to detect the end of the term.
func (p *proposal) reject(err error) {
	if p.request != nil && p.claim() {
		p.resolve(nil, err)
	}
}

// resolve delivers the outcome of a claimed proposal.
func (p *proposal) resolve(results []fsm.Result, err error) {
	p.endQueueSpan()
	if p.request != nil {
		p.request.complete(results, err)
		return
	}
	p.results = results
	p.err = err
	if p.onResult != nil {
		var r fsm.Result
		if err == nil {
			r = results[0]
		}
		p.onResult(r, err)
	}
	close(p.done)
}

// Submit queues a command that needs no admission and waits for its result. It returns [sema.ErrOverloaded] if the
// queue is full.
func (l *Leader) Submit(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	if ctx.Err() != nil { // otherwise the proposer could take the command before the caller cancels it
		return fsm.Result{}, apierror.FromContext(ctx)
	}
	p := newProposal(c)
	l.env.tracer.beginQueueSpan(p, l.env.tracer.spanOf(ctx))
	if err := l.enqueue(p); err != nil {
		return fsm.Result{}, err
	}
	results, err := l.awaitResults(ctx, p)
	if err != nil {
		return fsm.Result{}, err
	}
	return results[0], results[0].Err
}

// SubmitAll queues up to [MaxProposalCommands] commands for the same entry and waits for their results,
// which hold their errors. Unlike Submit, it records no span and queues even if ctx is already done.
func (l *Leader) SubmitAll(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error) {
	p := newProposal(commands...)
	if err := l.enqueue(p); err != nil {
		return nil, err
	}
	return l.awaitResults(ctx, p)
}

// awaitResults waits for the results of a queued proposal that has no request.
func (l *Leader) awaitResults(ctx context.Context, p *proposal) ([]fsm.Result, error) {
	select {
	case <-p.done:
	case <-ctx.Done():
		if p.cancel() {
			return nil, apierror.FromContext(ctx)
		}
		return nil, &sema.OutcomeUnknownError{Cause: apierror.FromContext(ctx)}
	case <-l.ended:
		if p.cancel() {
			return nil, l.env.NotLeader()
		}
		<-p.done // the proposer completes every proposal that it took before it stops
	}
	return p.results, p.err
}
