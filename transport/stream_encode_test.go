package transport_test

import (
	"bytes"
	"fmt"
	"math"
	"reflect"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"pgregory.net/rapid"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// callToWire returns a call as a generated message.
func callToWire(id uint64, c *wire.Call, timeout time.Duration) *semav1.Call {
	m := &semav1.Call{Id: id, TimeoutMicros: uint64(timeout.Microseconds()), Trace: c.Trace}
	attempt := wire.AttemptToWire(c.Attempt, c.Retry)
	switch c.Method {
	case wire.MethodAcquire:
		timeout, terms := termsToWire(c)
		m.Request = &semav1.Call_Acquire{Acquire: &semav1.AcquireRequest{Name: c.Name, Owner: c.Owner, Timeout: timeout, Attempt: attempt, Terms: terms}}
	case wire.MethodWait:
		timeout, terms := termsToWire(c)
		m.Request = &semav1.Call_Wait{Wait: &semav1.WaitRequest{Name: c.Name, Owner: c.Owner, Timeout: timeout, Attempt: attempt, Positions: c.Positions, Terms: terms}}
	case wire.MethodTouch:
		m.Request = &semav1.Call_Touch{Touch: &semav1.TouchRequest{Name: c.Name, Token: c.Token, Attempt: attempt}}
	case wire.MethodRelease:
		m.Request = &semav1.Call_Release{Release: &semav1.ReleaseRequest{Name: c.Name, Token: c.Token, Attempt: attempt}}
	case wire.MethodGet:
		m.Request = &semav1.Call_Get{Get: &semav1.GetRequest{Name: c.Name, Stale: c.Stale, Line: uint32(c.Line), Token: c.Token}}
	}
	return m
}

// termsToWire returns either the TTL of an acquire or its lock options, which then contain the TTL.
func termsToWire(c *wire.Call) (*durationpb.Duration, *semav1.Terms) {
	if c.Terms == nil {
		return durationpb.New(c.Timeout), nil
	}
	m := &semav1.Terms{Timeout: orAbsent(c.Timeout), Permits: uint32(c.Terms.Permits), Weight: uint32(c.Terms.Weight),
		Shared: c.Terms.Shared, AtLeast: orAbsent(c.Terms.AtLeast)}
	if c.Terms.AtMost != 0 || c.Terms.Also.Len() > 0 {
		m.Timeout, m.Extra = nil, &semav1.ExtraTerms{Timeout: m.Timeout, AtMost: orAbsent(c.Terms.AtMost)}
		for p := range c.Terms.Also.All() {
			m.Extra.Also = append(m.Extra.Also,
				&semav1.Part{Name: p.Name, Permits: uint32(p.Permits), Weight: uint32(p.Weight), Shared: p.Shared})
		}
	}
	return nil, m
}

func orAbsent(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

// answerToWire returns a response as a generated message.
func answerToWire(t testing.TB, id uint64, c *wire.Call) *semav1.Answer {
	m := &semav1.Answer{Id: id, Leader: c.Leader}
	if c.Err != nil {
		data, err := proto.Marshal(status.Convert(wire.ErrorToStatus(c.Err)).Proto())
		if err != nil {
			t.Fatal(err)
		}
		m.Response = &semav1.Answer_Error{Error: data}
		return m
	}
	info := wire.InfoToWire(c.Info)
	if info.Name == c.Name {
		info.Name = ""
	}
	switch c.Method {
	case wire.MethodAcquire:
		m.Response = &semav1.Answer_Acquire{Acquire: &semav1.AcquireResponse{Info: info}}
	case wire.MethodWait:
		m.Response = &semav1.Answer_Wait{Wait: &semav1.WaitResponse{Info: info}}
	case wire.MethodTouch:
		m.Response = &semav1.Answer_Touch{Touch: &semav1.TouchResponse{Info: info}}
	case wire.MethodRelease:
		m.Response = &semav1.Answer_Release{Release: &semav1.ReleaseResponse{Released: c.Released}}
	case wire.MethodGet:
		got := &semav1.GetResponse{Info: info}
		page := sema.ListResult{Lines: map[string][]sema.Ticket{"": c.Tickets}}
		for _, ticket := range page.Lines[""] {
			m := &semav1.Ticket{Position: uint32(ticket.Position), Owner: ticket.Owner, Names: uint32(ticket.Names)}
			if ticket.Terms != (sema.Terms{}) {
				_, m.Terms = termsToWire(&wire.Call{Terms: &ticket.Terms})
			}
			if !ticket.Since.IsZero() {
				m.Since = wire.InfoToWire(sema.Info{CreatedAt: ticket.Since}).GetCreatedAt()
			}
			got.Line = append(got.Line, m)
		}
		m.Response = &semav1.Answer_Get{Get: got}
	}
	return m
}

// drawText may exceed the maximum valid length, so that some lengths take two bytes.

func drawText(t *rapid.T, label string) string {
	return rapid.StringN(0, 400, 1000).Draw(t, label)
}

func drawTime(t *rapid.T, label string) time.Time {
	nanos := rapid.Int64().Draw(t, label)
	if nanos == 0 {
		return time.Time{}
	}
	return time.Unix(0, nanos).UTC()
}

func drawTerms(t *rapid.T) sema.Terms {
	number := rapid.IntRange(0, math.MaxInt32)
	terms := sema.Terms{Permits: number.Draw(t, "permits"), Weight: number.Draw(t, "weight"), Shared: rapid.Bool().Draw(t, "shared"),
		AtLeast: time.Duration(rapid.Int64().Draw(t, "at least"))}
	if rapid.Bool().Draw(t, "has extra terms") {
		part := rapid.Custom(func(t *rapid.T) sema.Part {
			return sema.Part{Name: drawText(t, "name"), Permits: number.Draw(t, "permits"), Weight: number.Draw(t, "weight"),
				Shared: rapid.Bool().Draw(t, "shared")}
		})
		terms.AtMost = time.Duration(rapid.Int64().Draw(t, "at most"))
		terms.Also = sema.NewParts(rapid.SliceOfN(part, 0, 3).Draw(t, "also")...)
	}
	return terms
}

// The encoding tests compare only the fields that drawTerms sets.
func TestDrawTermsSetsEveryField(t *testing.T) {
	fields := reflect.TypeFor[sema.Terms]()
	for i := range fields.NumField() {
		set := false
		for seed := 0; seed < 50 && !set; seed++ {
			set = !reflect.ValueOf(rapid.Custom(drawTerms).Example(seed)).Field(i).IsZero()
		}
		if !set {
			t.Errorf("drawTerms does not set %s", fields.Field(i).Name)
		}
	}
}

func drawInfo(t *rapid.T) sema.Info {
	info := sema.Info{
		Status: sema.Status(rapid.Byte().Draw(t, "status")), Name: drawText(t, "info.name"), Owner: drawText(t, "info.owner"),
		Timeout: time.Duration(rapid.Int64().Draw(t, "info.timeout")), Token: rapid.Uint64().Draw(t, "info.token"),
		ExpiresAt: drawTime(t, "expires"), CreatedAt: drawTime(t, "created"), UpdatedAt: drawTime(t, "updated"),
		Waiting: int(rapid.Uint32().Draw(t, "waiting")), Expired: rapid.Bool().Draw(t, "expired"),
	}
	if rapid.Bool().Draw(t, "has terms") {
		info.SetPermitUsage(rapid.IntRange(0, math.MaxInt32).Draw(t, "in use"), rapid.IntRange(0, sema.MaxPermits).Draw(t, "limit"))
		info.SetSharing(sema.Sharing{Terms: drawTerms(t), Holders: rapid.IntRange(0, math.MaxInt32).Draw(t, "holders"), Finished: rapid.Bool().Draw(t, "finished"),
			Slots: drawText(t, "slots"), Fence: drawText(t, "fence"),
			AlsoSlots: drawText(t, "also slots"), AlsoFences: drawText(t, "also fences")})
	}
	if reason := sema.CutoffReason(rapid.IntRange(0, 2).Draw(t, "cutoff")); reason != 0 {
		info.SetCutoff(sema.Cutoff{Reason: reason, At: drawTime(t, "cutoff.at"), In: time.Duration(rapid.Int64().Draw(t, "cutoff.in"))})
	}
	if rapid.Bool().Draw(t, "reserved") {
		info.SetWaitingFor(drawText(t, "waiting for"))
	}
	if rapid.Bool().Draw(t, "limited") {
		info.SetLimit(&sema.Limit{Name: drawText(t, "limit.name"), Permits: rapid.IntRange(0, sema.MaxPermits).Draw(t, "limit.permits"),
			Owner: drawText(t, "limit.owner"), Since: drawTime(t, "limit.since")})
	}
	return info
}

// drawCall draws a call, with exactly the fields that its method has.
func drawCall(t *rapid.T) wire.Call {
	c := wire.Call{Method: wire.Method(rapid.IntRange(int(wire.MethodAcquire), int(wire.MethodGet)).Draw(t, "method")), Name: drawText(t, "name")}
	if rapid.Bool().Draw(t, "traced") {
		c.Trace = rapid.SliceOfN(rapid.Byte(), wire.TraceBytes, wire.TraceBytes).Draw(t, "trace")
	}
	if c.Method == wire.MethodGet {
		c.Stale = rapid.Bool().Draw(t, "stale")
		c.Line = int(rapid.Uint32().Draw(t, "line"))
		c.Token = rapid.Uint64().Draw(t, "own")
		return c
	}
	acquires := c.Method == wire.MethodAcquire || c.Method == wire.MethodWait
	if rapid.Bool().Draw(t, "attempt") {
		copy(c.Attempt.Client[:], rapid.SliceOfN(rapid.ByteMin(1), 16, 16).Draw(t, "client"))
		c.Attempt.Seq = rapid.Uint64().Draw(t, "seq")
		c.Attempt.LowestOpen = rapid.Uint64().Draw(t, "lowest")
		c.Retry = acquires && rapid.Bool().Draw(t, "retry")
	}
	if acquires {
		c.Owner = drawText(t, "owner")
		c.Timeout = time.Duration(rapid.Int64().Draw(t, "timeout"))
		c.Positions = c.Method == wire.MethodWait && rapid.Bool().Draw(t, "positions")
		if rapid.Bool().Draw(t, "has terms") {
			terms := drawTerms(t)
			c.Terms = &terms
		}
	} else {
		c.Token = rapid.Uint64().Draw(t, "token")
	}
	return c
}

// drawAnswer draws a response to a call.
func drawAnswer(t *rapid.T, c *wire.Call) {
	c.Leader = rapid.SampledFrom([]string{"", "10.0.0.1:7501"}).Draw(t, "leader")
	if rapid.IntRange(0, 4).Draw(t, "fails") == 0 {
		sentinel := rapid.SampledFrom(wireErrors).Draw(t, "error").sentinel
		c.Err = fmt.Errorf("%s: %w", drawText(t, "text"), sentinel)
		return
	}
	switch c.Method {
	case wire.MethodRelease:
		c.Released = rapid.Bool().Draw(t, "released")
		return
	case wire.MethodGet:
		for range rapid.IntRange(0, 3).Draw(t, "tickets") {
			c.Tickets = append(c.Tickets, sema.Ticket{Position: int(rapid.Uint32().Draw(t, "position")), Owner: drawText(t, "ticket.owner"), Since: drawTime(t, "since")})
			if rapid.Bool().Draw(t, "waiter has terms") {
				c.Tickets[len(c.Tickets)-1].Terms = drawTerms(t).Canonical()
				c.Tickets[len(c.Tickets)-1].Names = rapid.IntRange(0, sema.MaxParts).Draw(t, "names")
			}
		}
	}
	c.Info = drawInfo(t)
	if rapid.Bool().Draw(t, "same name") {
		c.Info.Name = c.Name
	}
}

func marshal(t interface{ Fatal(...any) }, m proto.Message) []byte {
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestCallEncodingMatchesProtobuf(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var encoded []byte
		generated := new(semav1.ExchangeRequest)
		var want []decodedCall
		for range rapid.IntRange(0, 4).Draw(t, "calls") {
			id := rapid.Uint64().Draw(t, "id")
			if rapid.IntRange(0, 5).Draw(t, "cancel") == 0 {
				encoded = wire.AppendCancel(encoded, id)
				generated.Calls = append(generated.Calls, &semav1.Call{Id: id, Request: &semav1.Call_Cancel{Cancel: new(semav1.Cancel)}})
				want = append(want, decodedCall{ID: id, Cancel: true})
				continue
			}
			c := drawCall(t)
			timeout := time.Duration(rapid.Int64Range(0, int64(wire.MaxTimeout/time.Microsecond)).Draw(t, "waits")) * time.Microsecond
			encoded = wire.AppendCall(encoded, id, &c, timeout)
			generated.Calls = append(generated.Calls, callToWire(id, &c, timeout))
			want = append(want, decodedCall{Call: c, ID: id, Timeout: timeout})
		}
		if data := marshal(t, generated); !bytes.Equal(encoded, data) {
			t.Fatalf("wrote %x, and the generated code %x", encoded, data)
		}
		got, err := decodeCalls(encoded)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("read %+v, %v, want %+v", got, err, want)
		}
	})
}

func TestResponseEncodingMatchesProtobuf(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var encoded []byte
		generated := new(semav1.ExchangeResponse)
		var want []decodedAnswer
		var calls []wire.Call
		for range rapid.IntRange(0, 4).Draw(rt, "answers") {
			id := rapid.Uint64().Draw(rt, "id")
			c := drawCall(rt)
			m := new(semav1.Answer)
			if c.Method == wire.MethodWait && rapid.Bool().Draw(rt, "queued") {
				place := sema.Place{Position: int(rapid.Uint32().Draw(rt, "position")), Holder: drawInfo(rt)}
				encoded = wire.AppendPlace(encoded, id, &place, c.Name)
				holder := wire.InfoToWire(place.Holder)
				if place.Holder.Name == c.Name {
					holder.Name = ""
				}
				m = &semav1.Answer{Id: id, Response: &semav1.Answer_Wait{Wait: &semav1.WaitResponse{Position: uint32(place.Position), Holder: holder}}}
			} else {
				drawAnswer(rt, &c)
				encoded = wire.AppendAnswer(encoded, id, &c)
				m = answerToWire(t, id, &c)
			}
			generated.Answers = append(generated.Answers, m)
			answer, _ := answerFromWire(m)
			want = append(want, answer)
			calls = append(calls, c)
		}
		if data := marshal(rt, generated); !bytes.Equal(encoded, data) {
			rt.Fatalf("wrote %x, and the generated code %x", encoded, data)
		}
		got, draining, err := decodeAnswers(encoded)
		if err != nil || draining || len(got) != len(want) {
			rt.Fatalf("read %+v, %v, %v, want %+v", got, draining, err, want)
		}
		for i := range got {
			if c := calls[i]; !proto.Equal(status.Convert(got[i].Err).Proto(), status.Convert(wire.ErrorToStatus(c.Err)).Proto()) {
				rt.Errorf("%v came back as %v", c.Err, got[i].Err)
			}
			got[i].Err = nil
			if got[i].Info != want[i].Info { // programs compare Infos with ==
				rt.Errorf("%+v is not equal to %+v", got[i].Info, want[i].Info)
			}
		}
		if !reflect.DeepEqual(got, want) {
			rt.Fatalf("read %+v, want %+v", got, want)
		}
	})
}

// The decoder accepts unknown, reordered and repeated fields, as protobuf requires.
func TestExchangeReadsAnyValidEncoding(t *testing.T) {
	get := callToWire(1, &wire.Call{Method: wire.MethodGet, Name: "a"}, 0)
	unknown := marshal(t, get)
	unknown = append(unknown, 0xf8, 0x01, 0x05, 0xfd, 0x01, 1, 2, 3, 4, 0xfb, 0x01, 0x08, 0x07, 0xfc, 0x01) // a varint, a fixed32, a group
	for _, tc := range []struct {
		what string
		call []byte
		want decodedCall
	}{
		{"unknown fields", unknown, callFromWire(get)},
		{"no method", []byte{0x08, 0x02}, decodedCall{ID: 2, None: true}},
		{"a later method", []byte{0x08, 0x02, 0x7a, 0x00}, decodedCall{ID: 2, None: true}},
		{"a method of another type", []byte{0x18, 0x02, 0x08, 0x02}, decodedCall{ID: 2, None: true}},
		{"two methods", []byte{0x42, 0x00, 0x1a, 0x03, 0x0a, 0x01, 'a', 0x3a, 0x00}, decodedCall{Call: wire.Call{Method: wire.MethodGet}}},
		{"a call and then a cancel", []byte{0x1a, 0x03, 0x0a, 0x01, 'a', 0x42, 0x00}, decodedCall{Cancel: true}},
		{"the largest time limit", append([]byte{0x10}, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01, 0x42, 0x00),
			decodedCall{Cancel: true, Timeout: wire.MaxTimeout}},
	} {
		got, err := decodeCalls(append([]byte{0x0a, byte(len(tc.call))}, tc.call...))
		if err != nil || len(got) != 1 || !reflect.DeepEqual(got[0], tc.want) {
			t.Errorf("%s: read %+v, %v, want %+v", tc.what, got, err, tc.want)
		}
	}
	for what, message := range map[string][]byte{
		"half a call": wire.AppendCall(nil, 1, &wire.Call{Method: wire.MethodGet, Name: "abc"}, 0)[:6],
		"field 0":     {0x02, 0x00},
	} {
		if got, err := decodeCalls(message); err == nil {
			t.Errorf("%s: read %+v", what, got)
		}
	}
}

// An error status that cannot be decoded, or has the code OK, is still an error.
func TestExchangeErrorsAreNeverNil(t *testing.T) {
	for what, data := range map[string][]byte{"empty": {}, "OK": {0x08, 0x00}, "garbage": {0xff}} {
		message := marshal(t, &semav1.ExchangeResponse{Answers: []*semav1.Answer{{Id: 1, Response: &semav1.Answer_Error{Error: data}}}})
		got, _, err := decodeAnswers(message)
		if err != nil || len(got) != 1 || status.Code(got[0].Err) != codes.Internal {
			t.Errorf("%s: read %+v, %v, want an error", what, got, err)
		}
	}
	odd := &wire.Call{Method: wire.MethodGet}
	odd.Err = status.Error(codes.Aborted, "\xff")
	if got, _, err := decodeAnswers(wire.AppendAnswer(nil, 1, odd)); err != nil || len(got) != 1 || got[0].Err == nil {
		t.Errorf("unencodable error: read %+v, %v", got, err)
	}
}

// Encoding allocates nothing, because buffers and messages are reused. Decoding allocates the values that the generated
// code cannot reuse, and two more objects per message.
func TestExchangeAllocatesLittle(t *testing.T) {
	if testutil.RaceEnabled {
		t.Skip("the race detector makes sync.Pool drop messages")
	}
	const calls = 100
	acquire := wire.Call{Method: wire.MethodAcquire, Name: "jobs/nightly", Owner: "worker 1", Timeout: time.Minute,
		Attempt: sema.Attempt{Client: sema.ClientID(id16(1)), Seq: 300, LowestOpen: 299}}
	acquire.Info = cannedInfo
	acquire.Info.Name = acquire.Name
	message := make([]byte, 0, 64<<10)
	write := func(one func(id uint64)) func() {
		return func() {
			message = message[:0]
			for id := range uint64(calls) {
				one(id)
			}
		}
	}
	writeCalls := write(func(id uint64) { message = wire.AppendCall(message, id, &acquire, time.Second) })
	writeAnswers := write(func(id uint64) { message = wire.AppendAnswer(message, id, &acquire) })
	countAnswers := countAnswers()
	for _, tc := range []struct {
		what    string
		prepare func()
		run     func()
		most    float64
	}{
		{"writing calls", func() {}, writeCalls, 0},
		{"writing answers", func() {}, writeAnswers, 0},
		{"reading calls", writeCalls, func() { countCalls(message) }, 4*calls + 2},       // name, owner, TTL and client ID
		{"reading answers", writeAnswers, func() { countAnswers(message) }, 4*calls + 2}, // owner and three times
	} {
		tc.prepare()
		if n := testing.AllocsPerRun(20, tc.run); n > tc.most {
			t.Errorf("%s: %v allocations for %d, want %v at most", tc.what, n, calls, tc.most)
		}
	}
}

type decodedCall struct {
	wire.Call
	ID      uint64
	Timeout time.Duration
	Cancel  bool
	None    bool
}

// decodeCalls decodes an ExchangeRequest.
func decodeCalls(data []byte) (all []decodedCall, err error) {
	err = wire.ReadCalls(data, func(m *wire.CallMessage) {
		all = append(all, decodedCall{Call: m.Call, ID: m.ID, Timeout: m.Within, Cancel: m.Cancel, None: m.Method == 0 && !m.Cancel})
	})
	return all, err
}

// countCalls decodes an ExchangeRequest and returns only the number of calls.
func countCalls(data []byte) (n int) {
	_ = wire.ReadCalls(data, func(*wire.CallMessage) { n++ })
	return n
}

type decodedAnswer struct {
	wire.Answer
	ID     uint64
	Method wire.Method
	Place  sema.Place
	Waits  bool
}

// decodeAnswers decodes an ExchangeResponse.
func decodeAnswers(data []byte) (all []decodedAnswer, draining bool, err error) {
	answers, draining, err := wire.ReadAnswers(nil, data)
	for _, m := range answers {
		read := decodedAnswer{Answer: m.Answer, ID: m.ID, Method: m.Method, Waits: m.Queued}
		if m.Place != nil {
			read.Place = *m.Place
		}
		all = append(all, read)
	}
	return all, draining, err
}

// countAnswers returns a function that decodes an ExchangeResponse and returns only the number of
// responses. It reuses its memory.
func countAnswers() func(data []byte) (n int) {
	var answers []wire.AnswerMessage
	return func(data []byte) int {
		answers, _, _ = wire.ReadAnswers(answers[:0], data)
		return len(answers)
	}
}
