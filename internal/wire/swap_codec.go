package wire

import (
	"context"
	"math"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema/internal/wire/semav1"
)

// Call returns the request as a [Call], which shares its steps.
func (r SwapRequest) Call() Call {
	steps := r.Steps // so that only the slice escapes
	return Call{Method: MethodSwap, Steps: &steps, Attempt: r.Attempt, Retry: r.Retry, Account: r.Account}
}

// SwapRequest is the inverse of [SwapRequest.Call].
func (c *Call) SwapRequest() SwapRequest {
	r := SwapRequest{Attempt: c.Attempt, Retry: c.Retry, Account: c.Account}
	if c.Steps != nil {
		r.Steps = *c.Steps
	}
	return r
}

// UnarySwap is like [Call.Unary] for a Swap, which belongs to another gRPC service.
func (c *Call) UnarySwap(ctx context.Context, to semav1.SwapperClient, opts ...grpc.CallOption) Answer {
	m, err := to.Swap(ctx, SwapToWire(c.SwapRequest()), opts...)
	if err != nil {
		return Answer{Err: err}
	}
	return Answer{Swapped: SwapResultFromWire(m)}
}

// SwapToWire converts a request to its protobuf message.
func SwapToWire(r SwapRequest) *semav1.SwapRequest {
	m := &semav1.SwapRequest{Attempt: AttemptToWire(r.Attempt, r.Retry)}
	for _, s := range r.Steps {
		m.Steps = append(m.Steps, &semav1.SwapStep{Name: s.Name, Token: s.Token, Deadline: s.Deadline,
			Action: semav1.SwapAction(s.Action), Owner: s.Owner, TtlNanos: int64(s.TTL)})
	}
	return m
}

// SwapFromWire is the inverse of SwapToWire. It keeps at most one step too many, which validation rejects.
func SwapFromWire(m *semav1.SwapRequest) (SwapRequest, error) {
	attempt, err := AttemptFromWire(m.GetAttempt())
	r := SwapRequest{Attempt: attempt, Retry: m.GetAttempt().GetRetry()}
	for _, s := range m.GetSteps()[:min(len(m.GetSteps()), MaxSwapSteps+1)] {
		r.Steps = append(r.Steps, SwapStep{Name: s.GetName(), Token: s.GetToken(), Deadline: s.GetDeadline(),
			Action: actionFromWire(s.GetAction()), Owner: s.GetOwner(), TTL: time.Duration(s.GetTtlNanos())})
	}
	return r, err
}

// actionFromWire maps an out-of-range number to an invalid action, so that it cannot wrap around to a valid one.
func actionFromWire(a semav1.SwapAction) SwapAction { return SwapAction(min(uint32(a), math.MaxUint8)) }

// SwapResultToWire converts a result, which may be nil, to its protobuf message.
func SwapResultToWire(r *SwapResult) *semav1.SwapResponse {
	if r == nil {
		return nil
	}
	m := &semav1.SwapResponse{Applied: r.Applied}
	for _, k := range r.Keys {
		m.Keys = append(m.Keys, &semav1.KeyState{Token: k.Token, Owner: k.Owner, Deadline: k.Deadline, LeftNanos: int64(k.Left),
			Native: k.Native})
	}
	return m
}

// SwapResultFromWire is the inverse of SwapResultToWire. It never returns nil.
func SwapResultFromWire(m *semav1.SwapResponse) *SwapResult {
	r := &SwapResult{Applied: m.GetApplied()}
	for _, k := range m.GetKeys() {
		r.Keys = append(r.Keys, KeyState{Token: k.GetToken(), Owner: k.GetOwner(), Deadline: k.GetDeadline(),
			Left: time.Duration(k.GetLeftNanos()), Native: k.GetNative()})
	}
	return r
}
