package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/transport"
)

// proposal is one command on its way through the log, or several that one caller sends together. They go into the
// same entry.
type proposal struct {
	commands []fsm.Command // one to maxProposalCommands, or to maxEntryCommands in a bulk renewal
	// claimed decides between the proposer, which puts the proposal into an entry, and the caller, which may give up
	// before. Whoever sets it first wins.
	claimed atomic.Bool
	// onAnswer, if set, is called with the answer before the caller gets it. It is called by the proposer, or by the
	// caller if that gave up, and must not block. If started is set too, onAnswer has to answer the call itself.
	onAnswer func(fsm.Result, error)
	// started is the call to answer, if no goroutine waits for it. Otherwise done is closed as soon as results and
	// err are set.
	started *transport.Started
	done    chan struct{}
	// results are the answers to the commands, in order, if err is nil.
	results []fsm.Result
	err     error
	// span is the trace span of the call, and inQueue that of its wait in the queue. Both are nil if the call is not
	// traced.
	span, inQueue trace.Span
	single        [1]fsm.Command // backs commands if there is only one, which saves an allocation
}

const (
	// maxEntryCommands is the most commands in an entry. The state machine would take more. But it answers nobody
	// else while it applies an entry, and with so many commands the fixed cost of an entry hardly counts.
	maxEntryCommands = fsm.MaxCommands / 2
	// maxProposalCommands is the most commands in one proposal. It is a part of maxEntryCommands, so that an entry
	// also has room for the commands of others.
	maxProposalCommands = maxEntryCommands / 2
)

func newProposal(commands ...fsm.Command) *proposal {
	return &proposal{commands: commands, done: make(chan struct{})}
}

// newAsyncProposal returns a proposal that answers a call for which no goroutine waits.
func newAsyncProposal(s *transport.Started, c fsm.Command) *proposal {
	p := &proposal{started: s, single: [1]fsm.Command{c}}
	p.commands = p.single[:]
	return p
}

// isLate reports whether the caller's deadline has passed, so that it is not worth proposing the command.
func (p *proposal) isLate(now time.Time) bool {
	return p.started != nil && !p.started.Deadline.IsZero() && !now.Before(p.started.Deadline)
}

// claim reserves the proposal for an entry. It returns false if the caller has given up.
func (p *proposal) claim() bool { return p.claimed.CompareAndSwap(false, true) }

// cancel is called when the caller gives up. It returns false if the proposal is in an entry already, and so may take
// effect.
func (p *proposal) cancel() bool {
	canceled := p.claimed.CompareAndSwap(false, true)
	if canceled {
		p.endQueueSpan()
	}
	if canceled && p.onAnswer != nil {
		p.onAnswer(fsm.Result{}, errCanceled)
	}
	return canceled
}

// refuse answers a call for which no goroutine waits, unless its proposal is in an entry already.
func (p *proposal) refuse(err error) {
	if p.started != nil && p.claim() {
		p.answer(nil, err)
	}
}

// errCanceled is what onAnswer is told when the caller gave up before the proposal was in an entry.
var errCanceled = errors.New("canceled before it was proposed")

func (p *proposal) answer(results []fsm.Result, err error) {
	p.endQueueSpan()
	if s := p.started; s != nil {
		if p.onAnswer != nil {
			var r fsm.Result
			if err == nil {
				r = results[0]
			}
			p.onAnswer(r, err)
			return
		}
		if s.Err = err; err == nil {
			r := &results[0]
			s.Info, s.Released, s.Err = r.Info, r.Ended != 0 || r.Finished, r.Err
		}
		s.By.Answered()
		return
	}
	p.results, p.err = results, err
	if p.onAnswer != nil {
		var r fsm.Result
		if err == nil {
			r = results[0]
		}
		p.onAnswer(r, err)
	}
	close(p.done)
}

// submit puts a command into the queue and waits for its answer. If the queue is full, it returns
// [sema.ErrOverloaded].
func (l *leader) submit(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	return l.submitWith(ctx, c, nil)
}

// submitWith is submit with a function that is called before it returns, whatever becomes of the command.
func (l *leader) submitWith(ctx context.Context, c fsm.Command, onAnswer func(fsm.Result, error)) (fsm.Result, error) {
	if ctx.Err() != nil { // the proposer must not get the chance to propose it before the caller cancels
		if onAnswer != nil {
			onAnswer(fsm.Result{}, errCanceled)
		}
		return fsm.Result{}, context.Cause(ctx)
	}
	p := newProposal(c)
	p.onAnswer = onAnswer
	l.traceProposal(p, ctx)
	if err := l.enqueue(p); err != nil {
		if onAnswer != nil {
			onAnswer(fsm.Result{}, err)
		}
		return fsm.Result{}, err
	}
	results, err := l.awaitAnswer(ctx, p)
	if err != nil {
		return fsm.Result{}, err
	}
	return results[0], results[0].Err
}

// awaitAnswer waits for the answers to a proposal that is in the queue.
func (l *leader) awaitAnswer(ctx context.Context, p *proposal) ([]fsm.Result, error) {
	select {
	case <-p.done:
	case <-ctx.Done():
		if p.cancel() {
			return nil, context.Cause(ctx)
		}
		return nil, &sema.OutcomeUnknownError{Cause: context.Cause(ctx)}
	case <-l.ended:
		if p.cancel() {
			return nil, l.node.notLeader()
		}
		<-p.done // the proposer answers everything that it has taken before it ends
	}
	return p.results, p.err
}

// enqueue puts a proposal into the queue, and never blocks. If there are too many commands in the queue, it returns
// [sema.ErrOverloaded].
func (l *leader) enqueue(p *proposal) error {
	for i := range p.commands {
		if err := l.limitLevel(&p.commands[i]); err != nil {
			return err
		}
	}
	n := int64(len(p.commands))
	queued := l.queued.Add(n)
	if queued > int64(cap(l.queue)) {
		l.queued.Add(-n)
		l.refuse(n)
		return sema.ErrOverloaded
	}
	l.pendingBytes.Add(p.stateBytes())
	l.queue <- p // there is room
	if queued >= l.wakeProposerAt.Load() {
		select {
		case l.queueFilled <- struct{}{}:
		default:
		}
	}
	select {
	case <-l.ended: // the proposer may have emptied the queue before this proposal came
		p.refuse(l.node.notLeader())
	default:
	}
	return nil
}
