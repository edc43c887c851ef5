package transport

import (
	"maps"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/transport/semav1"
)

// answeredBatch returns successful acquires of an exchange.
func answeredBatch(n int) []*serverCall {
	batch := make([]*serverCall, n)
	for i := range batch {
		call := &serverCall{received: time.Now()}
		call.Method, call.Info.Status = MethodAcquire, sema.Acquired
		batch[i] = call
	}
	return batch
}

// Counting allocates nothing, and without metrics it does not even read the clock. Not parallel, as
// allocations are counted for the whole process.
func TestCountingAllocatesNothing(t *testing.T) {
	batch := answeredBatch(100)
	for _, c := range []*Calls{nil, NewCalls()} {
		if n := testing.AllocsPerRun(20, func() { c.countAnswers(batch) }); n != 0 {
			t.Errorf("%v allocations for 100 calls, counted: %v", n, c != nil)
		}
	}
	var nobody *Calls
	if !nobody.now().IsZero() {
		t.Error("the clock is looked at for nobody")
	}
}

// Calls are counted in the same way one by one and in batches.
func TestCountingTogether(t *testing.T) {
	t.Parallel()
	together, single := NewCalls(), NewCalls()
	var batch []*serverCall
	now := time.Now()
	for i := range 100 {
		call := &serverCall{received: now}
		call.Method = Method(i % int(MethodGet+2)) // includes unknown methods
		call.Info.Status = sema.Status(i % 6)
		if i%7 == 0 {
			call.Err = sema.ErrNotHeld
		}
		batch = append(batch, call)
		single.countEnd(call, call.Err, now)
	}
	together.countAnswers(batch)
	for i, want := range single.Read() {
		if got := together.Read()[i]; !maps.Equal(got.Codes, want.Codes) || got.Took.Count != want.Took.Count {
			t.Errorf("%s: %v in %d, one by one %v in %d", want.Method, got.Codes, got.Took.Count, want.Codes, want.Took.Count)
		}
	}
	for s := sema.Acquired; s <= sema.ForcedReleased; s++ {
		if got, want := together.Acquires(s), single.Acquires(s); got != want || want == 0 {
			t.Errorf("%v: %d, one by one %d", s, got, want)
		}
	}
}

// Answers that were ready but not sent when the stream broke are counted.
func TestUnsentAnswersAreCounted(t *testing.T) {
	t.Parallel()
	calls := NewCalls()
	s := &serverStream{h: &handler{calls: calls}}
	for range 3 {
		call := &serverCall{stream: s, received: time.Now()}
		call.Method = MethodAcquire
		s.answered = append(s.answered, call)
	}
	s.dropAnswers()
	for _, of := range calls.Read() {
		if want := map[string]uint64{"OK": 0, "CANCELED": 3}; of.Method == "Acquire" && !maps.Equal(of.Codes, want) {
			t.Errorf("counted %v, want %v", of.Codes, want)
		}
	}
}

// Every call of the protocol has its row in the metrics. The exchange itself has none.
func TestCallsKnowTheProtocol(t *testing.T) {
	t.Parallel()
	c := NewCalls()
	if want := len(semav1.Sema_ServiceDesc.Methods) + len(semav1.Sema_ServiceDesc.Streams) - 1; len(c.methods) != want {
		t.Errorf("%d methods, want %d", len(c.methods), want)
	}
	for m := MethodAcquire; m <= MethodGet; m++ {
		call := &serverCall{}
		call.Method = m
		c.countEnd(call, nil, time.Now())
	}
	for _, of := range c.Read() {
		travels := of.Method == "Acquire" || of.Method == "Wait" || of.Method == "Touch" || of.Method == "Release" || of.Method == "Get"
		if got := of.Codes["OK"]; (got == 1) != travels {
			t.Errorf("%s was counted %d times", of.Method, got)
		}
	}
	call := &serverCall{}
	call.Method = 99
	c.countEnd(call, nil, time.Now()) // a method that only a newer client knows
}

func BenchmarkCountCalls(b *testing.B) {
	c, batch := NewCalls(), answeredBatch(100)
	b.ReportAllocs()
	for b.Loop() {
		c.countAnswers(batch)
	}
}
