package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/transport"
)

// maxLinks bounds the calls that the span of an entry is linked to.
const maxLinks = 32

// tracer records spans for commands whose callers trace them: the wait in the queue, the entry, applying it, and the
// wait in line. Its zero value traces nothing.
type tracer struct {
	trace.Tracer // nil: nothing is traced

	entries atomic.Int64 // traced entries that are under way

	mu      sync.Mutex
	applied map[uint64]applyTimes // by index, while there are traced entries
}

// applyTimes is when an entry was applied.
type applyTimes struct{ from, to time.Time }

func (t *tracer) init(p trace.TracerProvider) {
	if p != nil {
		t.Tracer = p.Tracer(transport.TracerName)
		t.applied = map[uint64]applyTimes{}
	}
}

// spanOf returns the span of ctx, or nil if the call is not traced.
func (t *tracer) spanOf(ctx context.Context) trace.Span {
	if t.Tracer == nil {
		return nil
	}
	if span := trace.SpanFromContext(ctx); span.SpanContext().IsSampled() {
		return span
	}
	return nil
}

// childSpan begins a span as a child of another.
func (t *tracer) childSpan(parent trace.Span, name string, more ...trace.SpanStartOption) trace.Span {
	_, span := t.Start(trace.ContextWithSpan(context.Background(), parent), name, more...)
	return span
}

// beginQueueSpan begins the span of a proposal's wait in the queue.
func (t *tracer) beginQueueSpan(p *proposal, call trace.Span) {
	if call != nil && t.Tracer != nil {
		p.span = call
		p.inQueue = t.childSpan(call, "wait in the queue")
	}
}

// beginEntrySpan begins the span of an entry, and ends the spans of its proposals' wait in the queue. The entry's
// span is a child of the first call that is traced, and has links to the others.
func (t *tracer) beginEntrySpan(e *entry) {
	if t.Tracer == nil {
		return
	}
	var first trace.Span
	var links []trace.Link
	for _, p := range e.batch {
		if p.span == nil {
			continue
		}
		p.inQueue.End()
		if first == nil {
			first = p.span
		} else if len(links) < maxLinks {
			links = append(links, trace.Link{SpanContext: p.span.SpanContext()})
		}
	}
	if first != nil {
		t.entries.Add(1)
		e.span = t.childSpan(first, "entry", trace.WithLinks(links...), trace.WithAttributes(attribute.Int("sema.commands", len(e.commands))))
	}
}

// endEntrySpan ends the span of an entry, and adds one for the time in which it was applied.
func (t *tracer) endEntrySpan(e *entry, err error) {
	if e.span == nil {
		return
	}
	if err == nil {
		index := e.future.Index()
		if a, ok := t.takeApplied(index); ok {
			span := t.childSpan(e.span, "apply", trace.WithTimestamp(a.from), trace.WithAttributes(attribute.Int64("sema.index", int64(index))))
			span.End(trace.WithTimestamp(a.to))
		}
	}
	transport.EndSpan(e.span, err)
	t.entries.Add(-1)
}

// takeApplied returns when an entry was applied. Entries are answered in their order, so everything before it is
// forgotten.
func (t *tracer) takeApplied(index uint64) (a applyTimes, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a, ok = t.applied[index]
	for i := range t.applied {
		if i <= index {
			delete(t.applied, i)
		}
	}
	return a, ok
}

// Apply implements [raft.FSM].
func (m replicatedMachine) Apply(e *raft.Log) any {
	t := &m.node.tracer
	if t.entries.Load() == 0 {
		return m.apply(e)
	}
	a := applyTimes{from: time.Now()}
	result := m.apply(e)
	a.to = time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.applied) < 2*maxEntriesInFlight { // otherwise nobody has taken the times, as for entries of another leader
		t.applied[e.Index] = a
	}
	return result
}

// apply applies an entry. If this node has proposed it, the state machine also returns the answers for the callers.
func (m replicatedMachine) apply(log *raft.Log) any {
	if own := m.node.ownEntries.find(log.Data); own != nil {
		return m.Machine.ApplyOwn(log, fsm.Batch{Stamp: own.stamp, Commands: own.commands}, own.results)
	}
	return m.Machine.Follow(log)
}

// endQueueSpan ends the span of the wait in the queue, for a proposal that never came into an entry.
func (p *proposal) endQueueSpan() {
	if p.inQueue != nil {
		p.inQueue.End() // if it was in an entry, the span has ended before, and this does nothing
	}
}
