//go:build linux

package conformance

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/judge"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/internal/schedule"
	"github.com/semanode/sema/tests/conformance/protocol"
)

const (
	// burstWait is the wait limit with which a call gives up if its driver cannot cancel it.
	burstWait = 100 * time.Millisecond
	// maxBursts limits how often a burst runs until its case is judged. Timing decides which calls share a batch.
	maxBursts = 3
)

// burstCall is one run of a schedule.Call.
type burstCall struct {
	schedule.Call
	name        string
	blocker     *acquisition // nil if the lock is free
	acquisition *acquisition

	sent      chan struct{} // closed when a proxy has seen the request
	closeSent func()
	// leadsBatch is set if the request was in a batch before that of a call which does not give up.
	leadsBatch atomic.Bool
}

// runBurst runs the schedule's burst. The history checks then verify that no call has entered the block of a busy lock.
func (s *subject) runBurst() {
	c := s.open(s.driver, s.endpointsFrom(s.run.schedule.Burst.Node, false))
	c.acquire(s.uniqueID(s.config.Name+"/warm-up"), options{tryOnce: true}).leave().awaitEnded() // detects batches
	effective := false
	for i := 0; i < maxBursts && !effective; i++ {
		effective = s.burst(c, fmt.Sprint("burst-", i))
	}
	s.record(finding{property: cancellation, applies: func(judge.Measurements) bool { return effective }})
}

// burst runs the calls once, and reports whether one gave up at a moment at which that could affect the others.
func (s *subject) burst(c *client, role string) (effective bool) {
	plan := s.run.schedule.Burst
	var calls []*burstCall
	for i, call := range plan.Calls[:min(c.burstSize(), len(plan.Calls))] {
		calls = append(calls, newBurstCall(s.lockName(role, i), call))
	}
	forEachCall := func(f func(*burstCall)) {
		var all []func()
		for _, call := range calls {
			all = append(all, func() { f(call) })
		}
		s.concurrently(all...)
	}
	forEachCall(func(call *burstCall) {
		if call.Busy {
			call.blocker = s.rival(call.name).awaitAcquired()
		}
	})

	prefix := s.config.Name + "." + role
	defer s.injectEverywhere(proxy.Fault{Requests: proxy.Stall, Containing: prefix, Spare: func(request []byte) bool {
		observeRequest(request, calls)
		return true
	}})()
	heal := s.injectEverywhere(proxy.Fault{Responses: proxy.Delay, Latency: plan.Latency, AfterRequest: prefix})
	defer heal()
	for _, call := range calls {
		call.start(c)
	}
	forEachCall(s.awaitResult)
	heal()

	forEachCall(s.finishCall)
	return slices.ContainsFunc(calls, s.gaveUpInFlight)
}

func newBurstCall(name string, plan schedule.Call) *burstCall {
	call := &burstCall{Call: plan, name: name, sent: make(chan struct{})}
	call.closeSent = sync.OnceFunc(func() { close(call.sent) })
	return call
}

// observeRequest records which of the calls a request contains.
func observeRequest(request []byte, calls []*burstCall) {
	isBatch := bytes.Contains(request, []byte(`"acquire"`)) // a single call has its method in the path, without quotes
	lastRemaining := -1                                     // the offset of the last call that does not give up
	for _, call := range calls {
		if !call.GivesUp {
			lastRemaining = max(lastRemaining, bytes.Index(request, []byte(call.name)))
		}
	}
	for _, call := range calls {
		offset := bytes.Index(request, []byte(call.name))
		if offset < 0 {
			continue
		}
		call.closeSent()
		if isBatch && offset < lastRemaining {
			call.leadsBatch.Store(true)
		}
	}
}

func (call *burstCall) start(c *client) {
	opts := options{tryOnce: true, checkEvery: sparseChecks}
	if call.GivesUp && !c.driver.Supports(protocol.FeatureCancel) {
		opts.wait = burstWait
	}
	call.acquisition = c.acquire(call.name, opts)
}

// awaitResult cancels a call that gives up, and waits until the call has entered its block or has ended.
func (s *subject) awaitResult(call *burstCall) {
	a := call.acquisition
	if call.GivesUp && s.driver.Supports(protocol.FeatureCancel) {
		select {
		case <-call.sent:
		case <-a.ended:
		case <-time.After(poll.Patience):
		}
		a.cancel()
	}
	a.awaitEntry(poll.Patience)
}

// finishCall records whether a block has the token of its own lock, and then releases all locks of the call.
func (s *subject) finishCall(call *burstCall) {
	a := call.acquisition
	if closed(a.acquired) && !call.GivesUp { // otherwise the client may have released the lock already
		f := finding{property: safety}
		holders := s.lockState(call.name).Holders
		if !slices.ContainsFunc(holders, func(h nodes.Holder) bool { return h.Token == a.token() }) {
			f.violation = fmt.Errorf("%s entered its block with token %d, but the holders of %s are %+v", a.ID, a.token(), call.name, holders)
		}
		s.record(f)
	}
	a.leave().awaitEnded()
	if call.blocker != nil {
		call.blocker.release()
	}
}

func (s *subject) gaveUpInFlight(call *burstCall) bool {
	if !call.GivesUp || !closed(call.sent) || closed(call.acquisition.acquired) {
		return false
	}
	if !s.driver.Supports(protocol.FeatureBatch) {
		return true
	}
	gotResult := call.acquisition.observations().ended.Outcome == protocol.Busy
	return call.leadsBatch.Load() && !gotResult
}
