package wire

import (
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/protoenc"
)

// The messages of the multiplexed stream are encoded and decoded by hand, because they carry every
// frequent call and the generated code would allocate about twenty objects for each. The bytes are the
// same as those of the generated sema.v1.ExchangeRequest and sema.v1.ExchangeResponse, which
// TestCallEncodingMatchesProtobuf and TestResponseEncodingMatchesProtobuf in package transport check.

const (
	bytesType  = protowire.BytesType
	varintType = protowire.VarintType
)

// appendSecondsNanos encodes a Duration or a Timestamp, which have the same fields.
func appendSecondsNanos(b []byte, num protowire.Number, seconds, nanos int64) []byte {
	b, at := protoenc.Begin(b, num)
	b = protoenc.Uint(b, 1, uint64(seconds))
	b = protoenc.Uint(b, 2, uint64(nanos))
	return protoenc.End(b, at)
}

func appendDuration(b []byte, num protowire.Number, d time.Duration) []byte {
	return appendSecondsNanos(b, num, int64(d/time.Second), int64(d%time.Second))
}

func appendOptionalDuration(b []byte, num protowire.Number, d time.Duration) []byte {
	if d == 0 {
		return b
	}
	return appendDuration(b, num, d)
}

func appendTime(b []byte, num protowire.Number, t time.Time) []byte {
	if t.IsZero() {
		return b
	}
	return appendSecondsNanos(b, num, t.Unix(), int64(t.Nanosecond()))
}

func appendAttempt(b []byte, num protowire.Number, a *sema.Attempt, retry bool) []byte {
	if a.Client.IsZero() {
		return b
	}
	b, at := protoenc.Begin(b, num)
	b = protoenc.Bytes(b, 1, a.Client[:])
	b = protoenc.Uint(b, 2, a.Seq)
	b = protoenc.Uint(b, 3, a.LowestOpen)
	b = protoenc.Bool(b, 4, retry)
	return protoenc.End(b, at)
}

// appendInfo omits the name if it equals the requested one, which the client already has.
func appendInfo(b []byte, num protowire.Number, info *sema.Info, requested string) []byte {
	b, at := protoenc.Begin(b, num)
	b = protoenc.Uint(b, 1, uint64(info.Status))
	if info.Name != requested {
		b = protoenc.String(b, 2, info.Name)
	}
	b = protoenc.String(b, 3, info.Owner)
	b = appendDuration(b, 4, info.Timeout)
	b = protoenc.Uint(b, 5, info.Token)
	b = appendTime(b, 6, info.ExpiresAt)
	b = appendTime(b, 7, info.CreatedAt)
	b = appendTime(b, 8, info.UpdatedAt)
	b = protoenc.Uint(b, 9, uint64(info.Waiting))
	if info.HasTerms() {
		b = appendSharing(b, 10, info)
	}
	b = protoenc.Bool(b, 11, info.Expired)
	if info.HasDetails() {
		b = appendCutoff(b, 12, info.Cutoff())
		b = protoenc.String(b, 13, info.WaitingFor())
	}
	return protoenc.End(b, at)
}

// Field numbers of the multiplexed stream.
const (
	methodField   = 2  // plus a [Method] up to MethodGet: that method's field, in both sema.v1.Call and sema.v1.Answer
	cancelField   = 8  // sema.v1.Call: cancels the call with the same ID
	traceField    = 9  // sema.v1.Call: the caller's span
	chargedField  = 10 // sema.v1.Call: a ChargedCall
	swapField     = 11 // sema.v1.Call and sema.v1.Answer: a Swap
	errorField    = 8  // sema.v1.Answer: the error
	drainingField = 2  // sema.v1.ExchangeResponse: the node is shutting down
)

// field returns the number of the method's field in sema.v1.Call and sema.v1.Answer.
func (m Method) field() protowire.Number {
	if m == MethodSwap {
		return swapField
	}
	return methodField + protowire.Number(m)
}

// AppendCall appends a sema.v1.Call to an ExchangeRequest.
func AppendCall(b []byte, id uint64, c *Call, timeout time.Duration) []byte {
	b, outer := protoenc.Begin(b, 1)
	b = protoenc.Uint(b, 1, id)
	b = protoenc.Uint(b, 2, uint64(timeout.Microseconds()))
	if len(c.Trace) > 0 { // in the same order as the generated code
		b = protoenc.Bytes(b, traceField, c.Trace)
	}
	if c.Account == nil || c.Forwarder == "" {
		return protoenc.End(appendRequest(b, c), outer)
	}
	b, at := protoenc.Begin(b, chargedField)
	b = protoenc.String(b, 1, EncodeAccount(c.Account))
	return protoenc.End(protoenc.End(appendRequest(b, c), at), outer)
}

// appendRequest encodes the request of a sema.v1.Call or ChargedCall, which use the same fields.
func appendRequest(b []byte, c *Call) []byte {
	b, at := protoenc.Begin(b, c.Method.field())
	switch c.Method {
	case MethodAcquire, MethodWait:
		b = appendAcquire(b, c)
	case MethodTouch, MethodRelease:
		b = protoenc.String(b, 1, c.Name)
		b = protoenc.Uint(b, 2, c.Token)
		b = appendAttempt(b, 3, &c.Attempt, false)
	case MethodGet:
		b = protoenc.String(b, 1, c.Name)
		b = protoenc.Bool(b, 2, c.Stale)
		b = protoenc.Uint(b, 3, uint64(c.Line))
		b = protoenc.Uint(b, 4, c.Token)
	case MethodSwap:
		b = appendSwap(b, c)
	}
	return protoenc.End(b, at)
}

// AppendProbe appends a call with the ID 0 and without a request to an ExchangeRequest. A node rejects it at once.
func AppendProbe(b []byte) []byte {
	b, at := protoenc.Begin(b, 1)
	return protoenc.End(b, at)
}

// AppendCancel appends the cancellation of a call to an ExchangeRequest.
func AppendCancel(b []byte, id uint64) []byte {
	b, outer := protoenc.Begin(b, 1)
	b = protoenc.Uint(b, 1, id)
	b, at := protoenc.Begin(b, cancelField)
	return protoenc.End(protoenc.End(b, at), outer)
}

// AppendAnswer appends the response of a call to an ExchangeResponse.
func AppendAnswer(b []byte, id uint64, c *Call) []byte {
	b, outer := protoenc.Begin(b, 1)
	b = protoenc.Uint(b, 1, id)
	b = protoenc.String(b, 2, c.Leader)
	if c.Err != nil {
		st, _ := status.FromError(ErrorToStatus(c.Err))
		data, err := proto.Marshal(st.Proto())
		if err != nil { // a status from another source may have text that is not UTF-8
			data = nil // decodes as code OK, which readError converts to an error
		}
		b = protoenc.Bytes(b, errorField, data)
		return protoenc.End(b, outer)
	}
	b, at := protoenc.Begin(b, c.Method.field())
	switch c.Method {
	case MethodAcquire, MethodTouch:
		b = appendInfo(b, 1, &c.Info, c.Name)
	case MethodWait:
		b = appendInfo(b, 2, &c.Info, c.Name)
	case MethodRelease:
		b = protoenc.Bool(b, 1, c.Released)
	case MethodGet:
		b = appendInfo(b, 1, &c.Info, c.Name)
		for _, t := range c.Tickets {
			b = appendTicket(b, 2, t)
		}
	case MethodSwap:
		b = appendSwapResult(b, c.Swapped)
	}
	return protoenc.End(protoenc.End(b, at), outer)
}

// AppendPlace appends the queue position of a Wait to an ExchangeResponse.
func AppendPlace(b []byte, id uint64, p *sema.Place, requested string) []byte {
	b, outer := protoenc.Begin(b, 1)
	b = protoenc.Uint(b, 1, id)
	b, at := protoenc.Begin(b, methodField+protowire.Number(MethodWait))
	b = protoenc.Uint(b, 1, uint64(p.Position))
	b = appendInfo(b, 3, &p.Holder, requested)
	b = appendDeadlock(b, p.Deadlock)
	return protoenc.End(protoenc.End(b, at), outer)
}

func appendTicket(b []byte, num protowire.Number, t sema.Ticket) []byte {
	b, at := protoenc.Begin(b, num)
	b = protoenc.Uint(b, 1, uint64(t.Position))
	b = protoenc.String(b, 2, t.Owner)
	b = appendTime(b, 3, t.Since)
	b = appendTerms(b, 4, t.Terms.Pointer(), 0)
	b = protoenc.Uint(b, 5, uint64(uint32(t.Names)))
	return protoenc.End(b, at)
}

// AppendDraining notifies the client, in an ExchangeResponse, that the node is shutting down.
func AppendDraining(b []byte) []byte { return protoenc.Bool(b, drainingField, true) }
