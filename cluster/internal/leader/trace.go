package leader

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/semanode/sema/internal/wire"
)

// maxLinks limits the number of calls that an entry's span links to.
const maxLinks = 32

// tracer records spans for traced calls: the wait in the proposal queue, the entry, and its
// application. The zero value traces nothing.
type tracer struct {
	trace.Tracer // nil if tracing is off

	entries atomic.Int64 // traced entries in flight

	mu      sync.Mutex
	applied map[uint64]applyTimes // by log index, while traced entries are in flight
}

// applyTimes is the interval during which an entry was applied.
type applyTimes struct{ from, to time.Time }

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

func (t *tracer) childSpan(parent trace.Span, name string, more ...trace.SpanStartOption) trace.Span {
	_, span := t.Start(trace.ContextWithSpan(context.Background(), parent), name, more...)
	return span
}

func (t *tracer) beginQueueSpan(p *proposal, call trace.Span) {
	if call != nil && t.Tracer != nil {
		p.span = call
		p.inQueue = t.childSpan(call, "wait in the queue")
	}
}

// beginEntrySpan starts an entry's span and ends the queue spans of its proposals. The entry's span is
// a child of the first traced call and links to the others.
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
		e.span = t.childSpan(first, "entry", trace.WithLinks(links...),
			trace.WithAttributes(attribute.Int("sema.commands", len(e.commands))))
	}
}

// endEntrySpan ends an entry's span, and adds a child for its application.
func (t *tracer) endEntrySpan(e *entry, err error) {
	if e.span == nil {
		return
	}
	if err == nil {
		index := e.future.Index()
		if a, ok := t.takeApplied(index); ok {
			span := t.childSpan(e.span, "apply", trace.WithTimestamp(a.from),
				trace.WithAttributes(attribute.Int64("sema.index", int64(index))))
			span.End(trace.WithTimestamp(a.to))
		}
	}
	wire.EndSpan(e.span, err)
	t.entries.Add(-1)
}

// takeApplied returns when an entry was applied. Entries complete in order, so it also discards the
// times of earlier ones.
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

// endQueueSpan ends the queue span of a proposal that never reached an entry.
func (p *proposal) endQueueSpan() {
	if p.inQueue != nil {
		p.inQueue.End() // no effect if beginEntrySpan has already ended it
	}
}
