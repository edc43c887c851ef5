package wire

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/protoenc"
	"github.com/semanode/sema/internal/wire/semav1"
)

// The requests and responses of the multiplexed stream use the generated code, like unary calls. This file and
// decode.go handle only their envelopes, sema.v1.Call and sema.v1.Answer, so that calls are encoded and decoded one at
// a time, and a bad one fails alone. TestCallEncodingMatchesProtobuf and TestResponseEncodingMatchesProtobuf in
// package transport compare the envelopes with the generated code.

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

// methodOfField is the inverse of [Method.field]. It returns 0 for any other field.
func methodOfField(num protowire.Number) Method {
	switch {
	case num == swapField:
		return MethodSwap
	case MethodAcquire.field() <= num && num <= MethodGet.field():
		return Method(num - methodField)
	}
	return 0
}

// AppendCall appends a sema.v1.Call to an ExchangeRequest. The call should have passed [CheckEncodable]. If it cannot
// be encoded, its request is empty, so that the node rejects it.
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
	r := requestPool.Get().(*requests)
	defer requestPool.Put(r)
	encoded, err := appendMessage(b, c.Method.field(), r.toWire(c))
	if err != nil {
		return protoenc.Bytes(b, c.Method.field(), nil)
	}
	return encoded
}

// appendMessage encodes m as a field. It fails only if m has a string that is not UTF-8.
func appendMessage(b []byte, num protowire.Number, m proto.Message) ([]byte, error) {
	b, at := protoenc.Begin(b, num)
	b, err := proto.MarshalOptions{AllowPartial: true}.MarshalAppend(b, m) // proto3 has no required fields to check
	if err != nil {
		return nil, err
	}
	return protoenc.End(b, at), nil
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

// AppendAnswer appends the response of a call to an ExchangeResponse. If the response cannot be encoded, the call fails
// with the code Internal, as a unary call does.
func AppendAnswer(b []byte, id uint64, c *Call) []byte {
	b, outer := protoenc.Begin(b, 1)
	b = protoenc.Uint(b, 1, id)
	b = protoenc.String(b, 2, c.Leader)
	if c.Err != nil {
		return protoenc.End(appendError(b, c.Err), outer)
	}
	r := responsePool.Get().(*responses)
	defer responsePool.Put(r)
	encoded, err := appendMessage(b, c.Method.field(), r.toWire(c))
	if err != nil {
		encoded = appendError(b, status.Errorf(codes.Internal, "cannot encode the response: %v", err))
	}
	return protoenc.End(encoded, outer)
}

// appendError encodes the error of a sema.v1.Answer.
func appendError(b []byte, failure error) []byte {
	data, err := proto.Marshal(status.Convert(ErrorToStatus(failure)).Proto())
	if err != nil { // a status from another source may have text that is not UTF-8
		data = nil // decodes as code OK, which readError converts to an error
	}
	return protoenc.Bytes(b, errorField, data)
}

// AppendPlace appends the queue position of a Wait to an ExchangeResponse. If p cannot be encoded, it appends only the
// position, because an error would end the call at the client while the node still waits.
func AppendPlace(b []byte, id uint64, p *sema.Place, requested string) []byte {
	b, outer := protoenc.Begin(b, 1)
	b = protoenc.Uint(b, 1, id)
	m := PlaceToWire(*p)
	omitName(m.Holder, requested)
	encoded, err := appendMessage(b, MethodWait.field(), m)
	if err != nil {
		encoded, _ = appendMessage(b, MethodWait.field(), &semav1.WaitResponse{Position: m.Position}) // has no string
	}
	return protoenc.End(encoded, outer)
}

// AppendDraining notifies the client, in an ExchangeResponse, that the node is shutting down.
func AppendDraining(b []byte) []byte { return protoenc.Bool(b, drainingField, true) }
