package wire

import (
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema/internal/wire/semav1"
)

// requests is the memory for the protobuf request of one [Call]. Each method overwrites the whole message that it
// returns, which stays valid until the next method call.
type requests struct {
	acquire semav1.AcquireRequest
	wait    semav1.WaitRequest
	touch   semav1.TouchRequest
	release semav1.ReleaseRequest
	get     semav1.GetRequest
	attempt attemptMessage
	timeout durationpb.Duration
}

// requestPool saves the multiplexed stream most allocations of the generated code.
var requestPool = sync.Pool{New: func() any { return new(requests) }}

// toWire converts the request of c. It returns nil for an unknown method.
func (r *requests) toWire(c *Call) proto.Message {
	switch c.Method {
	case MethodAcquire:
		return r.acquireToWire(c)
	case MethodWait:
		return r.waitToWire(c)
	case MethodTouch:
		return r.touchToWire(c)
	case MethodRelease:
		return r.releaseToWire(c)
	case MethodGet:
		return r.getToWire(c)
	case MethodSwap:
		return SwapToWire(c.SwapRequest())
	}
	return nil
}

func (r *requests) acquireToWire(c *Call) *semav1.AcquireRequest {
	timeout, terms := r.termsToWire(c)
	r.acquire = semav1.AcquireRequest{Name: c.Name, Owner: c.Owner, Timeout: timeout, Terms: terms,
		Attempt: r.attempt.set(c.Attempt, c.Retry)}
	return &r.acquire
}

func (r *requests) waitToWire(c *Call) *semav1.WaitRequest {
	timeout, terms := r.termsToWire(c)
	r.wait = semav1.WaitRequest{Name: c.Name, Owner: c.Owner, Timeout: timeout, Terms: terms,
		Attempt: r.attempt.set(c.Attempt, c.Retry), Positions: c.Positions, Under: underToWire(c.Under)}
	return &r.wait
}

// termsToWire returns either the TTL of an acquire or its terms, which then contain the TTL.
func (r *requests) termsToWire(c *Call) (*durationpb.Duration, *semav1.Terms) {
	if c.Terms == nil {
		return setDuration(&r.timeout, c.Timeout), nil
	}
	return nil, termsMessage(c.Terms, c.Timeout)
}

func (r *requests) touchToWire(c *Call) *semav1.TouchRequest {
	r.touch = semav1.TouchRequest{Name: c.Name, Token: c.Token, Attempt: r.attempt.set(c.Attempt, false)}
	return &r.touch
}

func (r *requests) releaseToWire(c *Call) *semav1.ReleaseRequest {
	r.release = semav1.ReleaseRequest{Name: c.Name, Token: c.Token, Attempt: r.attempt.set(c.Attempt, false)}
	return &r.release
}

func (r *requests) getToWire(c *Call) *semav1.GetRequest {
	r.get = semav1.GetRequest{Name: c.Name, Stale: c.Stale, Line: uint32(c.Line), Token: c.Token}
	return &r.get
}

// empty returns a request of the method to decode into. Its attempt is empty, which is the same as an absent one.
func (r *requests) empty(method Method) proto.Message {
	attempt := &r.attempt.attempt
	*attempt = semav1.Attempt{}
	switch method {
	case MethodAcquire:
		r.acquire = semav1.AcquireRequest{Attempt: attempt}
		return &r.acquire
	case MethodWait:
		r.wait = semav1.WaitRequest{Attempt: attempt}
		return &r.wait
	case MethodTouch:
		r.touch = semav1.TouchRequest{Attempt: attempt}
		return &r.touch
	case MethodRelease:
		r.release = semav1.ReleaseRequest{Attempt: attempt}
		return &r.release
	case MethodGet:
		r.get = semav1.GetRequest{}
		return &r.get
	}
	return new(semav1.SwapRequest)
}

// CallFromWire converts the request of a [Method], and sets Err if it must be rejected. For any other message, it
// returns the zero Call. The call refers to nothing in m that can change, so m may be reused.
func CallFromWire(m proto.Message) (c Call) {
	switch m := m.(type) {
	case *semav1.AcquireRequest:
		req, err := AcquireFromWire(m)
		c = req.Call(MethodAcquire)
		c.Err = err
	case *semav1.WaitRequest:
		req, err := AcquireFromWire(m)
		req.Positions = m.GetPositions()
		req.Under = underFromWire(m.GetUnder())
		c = req.Call(MethodWait)
		c.Err = err
	case *semav1.TouchRequest:
		c = Call{Method: MethodTouch, Name: m.GetName(), Token: m.GetToken()}
		c.Attempt, c.Err = AttemptFromWire(m.GetAttempt())
	case *semav1.ReleaseRequest:
		c = Call{Method: MethodRelease, Name: m.GetName(), Token: m.GetToken()}
		c.Attempt, c.Err = AttemptFromWire(m.GetAttempt())
	case *semav1.GetRequest:
		c = Call{Method: MethodGet, Name: m.GetName(), Stale: m.GetStale(), Line: int(m.GetLine()), Token: m.GetToken()}
	case *semav1.SwapRequest:
		req, err := SwapFromWire(m)
		c = req.Call()
		c.Err = err
	}
	return c
}
