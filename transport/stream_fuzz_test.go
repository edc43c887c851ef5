package transport_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil/fuzz"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// callFromWire returns the expected result of decoding a generated message.
func callFromWire(m *semav1.Call) decodedCall {
	got := decodedCall{ID: m.GetId(), Timeout: wire.MaxTimeout, Cancel: m.GetCancel() != nil}
	if us := m.GetTimeoutMicros(); us < uint64(wire.MaxTimeout/time.Microsecond) {
		got.Timeout = time.Duration(us) * time.Microsecond
	}
	got.Call = requestFromWire(oneofValue(m))
	if got.Method != 0 && len(m.GetTrace()) == wire.TraceBytes {
		got.Trace = m.GetTrace()
	}
	got.None = got.Method == 0 && !got.Cancel
	return got
}

// requestFromWire converts the request of a call as the unary methods do.
func requestFromWire(request any) (c wire.Call) {
	switch r := request.(type) {
	case nil, *semav1.Cancel:
	case *semav1.ChargedCall:
		if account := wire.DecodeAccount(string(r.GetAccount())); account != nil {
			c = requestFromWire(oneofValue(r))
			c.Account = account
		}
	case proto.Message:
		if c = wire.CallFromWire(r); c.Method == 0 {
			panic(fmt.Sprintf("add a case for %T to wire.CallFromWire", r))
		}
	}
	return c
}

// answerFromWire returns the expected result of decoding a generated response. For an error, it only
// sets failed.
func answerFromWire(m *semav1.Answer) (got decodedAnswer, failed bool) {
	got.ID = m.GetId()
	got.Leader = m.GetLeader()
	switch r := oneofValue(m).(type) {
	case nil:
	case *semav1.AcquireResponse:
		got.Method = wire.MethodAcquire
		got.Info = wire.InfoFromWire(r.GetInfo())
	case *semav1.WaitResponse:
		got.Method = wire.MethodWait
		got.Info = wire.InfoFromWire(r.GetInfo())
		if got.Waits = r.GetInfo() == nil; !got.Waits {
			break
		}
		got.Place = sema.Place{Position: int(r.GetPosition()), Holder: wire.InfoFromWire(r.GetHolder())}
		if r.GetDeadlock() != nil {
			deadlock := wire.DeadlockFromWire(r.GetDeadlock())
			got.Place.Deadlock = &deadlock
		}
	case *semav1.TouchResponse:
		got.Method = wire.MethodTouch
		got.Info = wire.InfoFromWire(r.GetInfo())
	case *semav1.ReleaseResponse:
		got.Method = wire.MethodRelease
		got.Released = r.GetReleased()
	case *semav1.GetResponse:
		got.Method = wire.MethodGet
		got.Info = wire.InfoFromWire(r.GetInfo())
		got.Tickets = wire.LineFromWire(r.GetLine())
	case *semav1.SwapResponse:
		got.Method = wire.MethodSwap
		got.Swapped = wire.SwapResultFromWire(r)
	case []byte:
		failed = true
	default:
		panic(fmt.Sprintf("add a case for %T to answerFromWire", r))
	}
	return got, failed
}

// oneofValue returns the value of the only oneof of m, or nil if it is not set.
func oneofValue(m proto.Message) any {
	r := m.ProtoReflect()
	switch field := r.WhichOneof(r.Descriptor().Oneofs().Get(0)); {
	case field == nil:
		return nil
	case field.Message() != nil:
		return r.Get(field).Message().Interface()
	default:
		return r.Get(field).Interface()
	}
}

// everyVariant returns messages of the same type as m in which all fields are set, at any depth: one message for each
// case of each oneof. As fuzz seeds, they make a plain test run fail if a new field or case is missing from the
// decoder of the envelopes or from the functions above.
func everyVariant(m protoreflect.Message) []protoreflect.Message {
	fields := m.Descriptor().Fields()
	set := func(m protoreflect.Message, field protoreflect.FieldDescriptor, v protoreflect.Value) protoreflect.Message {
		m = proto.Clone(m.Interface()).ProtoReflect()
		if field.IsList() {
			m.Clear(field)
			m.Mutable(field).List().Append(v)
		} else {
			m.Set(field, v)
		}
		return m
	}
	base := m.New()
	for i := range fields.Len() {
		base = set(base, fields.Get(i), sampleValues(m, fields.Get(i))[0])
	}
	variants := []protoreflect.Message{base}
	for i := range fields.Len() {
		for _, v := range sampleValues(m, fields.Get(i)) {
			if variant := set(base, fields.Get(i), v); !proto.Equal(variant.Interface(), base.Interface()) {
				variants = append(variants, variant)
			}
		}
	}
	return variants
}

// sampleValues returns values other than zero for a field of m, or for its elements if it is repeated.
func sampleValues(m protoreflect.Message, field protoreflect.FieldDescriptor) (values []protoreflect.Value) {
	var v any
	switch n := field.Number(); field.Kind() {
	case protoreflect.MessageKind:
		empty := m.NewField(field)
		if field.IsList() {
			empty = empty.List().NewElement()
		}
		for _, variant := range everyVariant(empty.Message()) {
			values = append(values, protoreflect.ValueOfMessage(variant))
		}
		return values
	case protoreflect.BoolKind:
		v = true
	case protoreflect.EnumKind:
		v = protoreflect.EnumNumber(1)
	case protoreflect.StringKind:
		v = string(field.Name())
	case protoreflect.BytesKind:
		size := map[protoreflect.Name]int{"client": len(sema.ClientID{}), "trace": wire.TraceBytes}[field.Name()]
		v = bytes.Repeat([]byte("x"), cmp.Or(size, 20)) // 20 bytes are a valid account
	default:
		v = reflect.ValueOf(n).Convert(reflect.TypeOf(field.Default().Interface())).Interface()
	}
	return []protoreflect.Value{protoreflect.ValueOf(v)}
}

// exchangeSeeds adds every variant of the given message, and some typical and malformed messages.
func exchangeSeeds(f *fuzz.F, message proto.Message) {
	for _, m := range everyVariant(message.ProtoReflect()) {
		f.Add(marshal(f, m.Interface()))
	}
	attempt := sema.Attempt{Client: sema.ClientID(id16(1)), Seq: 3, LowestOpen: 2}
	var requests, answers []byte
	for method := wire.MethodAcquire; method <= wire.MethodGet; method++ {
		c := wire.Call{Method: method, Name: "a", Owner: "me", Timeout: time.Minute, Attempt: attempt, Retry: true, Positions: true, Line: 7, Token: math.MaxUint64}
		requests = wire.AppendCall(requests, uint64(method), &c, time.Second)
		c.Info = cannedInfo
		c.Released = true
		c.Leader = "n1:1"
		c.Tickets = cannedQueue
		answers = wire.AppendAnswer(answers, uint64(method), &c)
		c.Err = errors.Join(sema.ValidateName(""), sema.ErrNotHeld)
		answers = wire.AppendAnswer(answers, uint64(method), &c)
	}
	readers := wire.Call{Method: wire.MethodWait, Name: "a", Owner: "me", Timeout: time.Minute, Attempt: attempt,
		Terms: &sema.Terms{Permits: 4, Weight: 3, Shared: true, AtLeast: time.Second}}
	requests = wire.AppendCall(requests, 7, &readers, time.Second)
	readers.Info = cannedInfo
	readers.Info.SetSharing(sema.Sharing{Terms: *readers.Terms, Holders: 2, Finished: true, Slots: "0,3", Fence: "42,31"})
	answers = wire.AppendAnswer(answers, 7, &readers)
	multi := readers
	multi.Terms = &sema.Terms{AtMost: time.Hour, Also: sema.NewParts(sema.Part{Name: "b", Permits: 3}, sema.Part{Name: "c", Shared: true})}
	requests = wire.AppendCall(requests, 8, &multi, time.Second)
	multi.Info.SetSharing(sema.Sharing{Terms: *multi.Terms, AlsoSlots: "0;", AlsoFences: "42;42"})
	multi.Info.SetCutoff(sema.Cutoff{Reason: sema.Revoked, At: cannedTime, In: time.Second})
	multi.Info.SetWaitingFor("b")
	answers = wire.AppendAnswer(answers, 8, &multi)
	requests = wire.AppendCancel(requests, 1)
	answers = wire.AppendPlace(answers, 1, &sema.Place{Position: 1, Holder: cannedInfo}, "a")
	answers = append(answers, 0x10, 0x01)
	for _, whole := range [][]byte{requests, answers} {
		f.Add(whole)
		f.Add(whole[:len(whole)/2])
	}
	f.Add([]byte{})
	f.Add([]byte{0x0a, 0xff, 0xff, 0xff, 0xff, 0x07})       // a length beyond the end of the message
	f.Add([]byte{0x0b, 0x0c, 0x0a, 0x02, 0x1a, 0x00, 0x0c}) // an end-group tag without a start
	f.Add(wire.AppendCall(nil, 1, &wire.Call{Method: wire.MethodTouch, Name: strings.Repeat("x", 300)}, 0))
}

// Decoding one call at a time into reused messages has the same result as decoding the whole message into new ones.
func FuzzExchangeRequests(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	exchangeSeeds(f, new(semav1.ExchangeRequest))
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := decodeCalls(data)
		var m semav1.ExchangeRequest
		if proto.Unmarshal(data, &m) != nil {
			return
		}
		if err != nil || len(got) != len(m.GetCalls()) {
			t.Fatalf("read %d calls, %v, want %d", len(got), err, len(m.GetCalls()))
		}
		if !bytes.Equal(marshal(t, &m), data) || len(data) > 64<<10 { // a larger request is rejected
			return
		}
		for i, c := range m.GetCalls() {
			if want := callFromWire(c); !reflect.DeepEqual(got[i], want) {
				t.Errorf("read %+v, want %+v", got[i], want)
			}
		}
	})
}

func FuzzExchangeAnswers(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	exchangeSeeds(f, new(semav1.ExchangeResponse))
	f.Fuzz(func(t *testing.T, data []byte) {
		got, draining, err := decodeAnswers(data)
		var m semav1.ExchangeResponse
		if proto.Unmarshal(data, &m) != nil {
			return
		}
		if err != nil || len(got) != len(m.GetAnswers()) || draining != m.GetDraining() {
			t.Fatalf("read %d answers, %v, %v, want %d, %v", len(got), draining, err, len(m.GetAnswers()), m.GetDraining())
		}
		if !bytes.Equal(marshal(t, &m), data) {
			return
		}
		for i, a := range m.GetAnswers() {
			want, failed := answerFromWire(a)
			if (got[i].Err != nil) != failed {
				t.Errorf("read the error %v of %v", got[i].Err, a)
			}
			if got[i].Err = nil; !reflect.DeepEqual(got[i], want) {
				t.Errorf("read %+v, want %+v", got[i], want)
			}
		}
	})
}
