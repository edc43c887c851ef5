package wire

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire/semav1"
)

func TestSwapValidation(t *testing.T) {
	var many []SwapStep
	for i := range MaxSwapSteps + 1 {
		many = append(many, SwapStep{Name: strings.Repeat("a", i+1)})
	}
	grant := func(owner string, ttl time.Duration) []SwapStep {
		return []SwapStep{{Name: "a", Action: SwapGrant, Owner: owner, TTL: ttl}}
	}
	for _, steps := range [][]SwapStep{many[1:], grant("me", NoTTL), grant("me", 1), grant("me", math.MaxInt64)} {
		if err := (SwapRequest{Steps: steps}).Validate(); err != nil {
			t.Errorf("%v: %v", steps, err)
		}
	}
	for _, steps := range [][]SwapStep{nil, many, {{}}, {many[0], many[1], many[0]}, grant("", 1), grant("me", 0), grant("me", -2),
		{{Name: "a", Action: SwapEnd}}, {{Name: "a", Action: SwapSetTTL, TTL: 1}}, {{Name: "a", Token: 1, Action: SwapSetTTL}},
		{{Name: "a", Action: SwapEnd + 1}}, {{Name: "a", Owner: "\xff"}},
	} {
		call := SwapRequest{Steps: steps}.Call()
		if err := CheckEncodable(&call); !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("%v: got %v, want ErrInvalid", steps, err)
		}
	}
}

func decodeSwap(t *testing.T, data []byte) (req SwapRequest) {
	t.Helper()
	if err := ReadCalls(data, func(m *CallMessage) { req = m.SwapRequest() }); err != nil {
		t.Fatal(err)
	}
	return req
}

func marshalCall(t *testing.T, m *semav1.Call) []byte {
	t.Helper()
	data, err := proto.Marshal(&semav1.ExchangeRequest{Calls: []*semav1.Call{m}})
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestSwapRequestEncodingsAgree(t *testing.T) {
	req := SwapRequest{Attempt: sema.Attempt{Client: sema.ClientID{1}, Seq: 5, LowestOpen: 4}, Retry: true, Steps: []SwapStep{
		{Name: strings.Repeat("n", 300), Token: ReservedToken, Deadline: math.MaxInt64, Action: SwapGrant, Owner: "me", TTL: NoTTL},
		{}, {Name: "b", Token: 7, Deadline: -1, Action: SwapSetTTL, TTL: time.Microsecond}}}
	m := SwapToWire(req)
	if got, err := SwapFromWire(m); err != nil || !reflect.DeepEqual(got, req) {
		t.Errorf("the generated message decodes as %+v, %v", got, err)
	}
	check := func(want *semav1.Call) {
		call := req.Call()
		call.Forwarder = "n2"
		data := AppendCall(nil, 1, &call, 0)
		if got := decodeSwap(t, data); !bytes.Equal(data, marshalCall(t, want)) || !reflect.DeepEqual(got, req) {
			t.Errorf("encoded as %x, which decodes as %+v", data, got)
		}
	}
	check(&semav1.Call{Id: 1, Request: &semav1.Call_Swap{Swap: m}})
	req.Account = &Account{Identity: "jobs", Holds: 3}
	check(&semav1.Call{Id: 1, Request: &semav1.Call_Charged{Charged: &semav1.ChargedCall{Account: []byte(EncodeAccount(req.Account)),
		Request: &semav1.ChargedCall_Swap{Swap: m}}}})
}

func TestSwapDecodersKeepBadRequestsInvalid(t *testing.T) {
	for _, steps := range [][]*semav1.SwapStep{
		{{Name: "a", Token: 1, Action: 256 + semav1.SwapAction_SWAP_ACTION_END}},
		{{Name: "a", Token: 1, Action: -256}},
		slices.Repeat([]*semav1.SwapStep{{}}, 1000),
	} {
		m := &semav1.SwapRequest{Steps: steps}
		unary, _ := SwapFromWire(m)
		streamed := decodeSwap(t, marshalCall(t, &semav1.Call{Request: &semav1.Call_Swap{Swap: m}}))
		if !reflect.DeepEqual(unary, streamed) || unary.Validate() == nil || len(unary.Steps) > MaxSwapSteps+1 {
			t.Errorf("decoded as %+v and %+v", unary, streamed)
		}
	}
}

func TestSwapResultEncodingsAgree(t *testing.T) {
	for _, result := range []*SwapResult{{}, {Applied: true, Keys: []KeyState{{}, {Token: 1, Owner: "me", Deadline: 9, Left: time.Hour},
		{Token: ReservedToken, Owner: strings.Repeat("o", 200), Deadline: math.MaxInt64, Left: NoTTL, Native: true}}},
	} {
		m := SwapResultToWire(result)
		want, _ := proto.Marshal(&semav1.ExchangeResponse{Answers: []*semav1.Answer{{Id: 1, Response: &semav1.Answer_Swap{Swap: m}}}})
		data := AppendAnswer(nil, 1, &Call{Method: MethodSwap, Answer: Answer{Swapped: result}})
		got, _, err := ReadAnswers(nil, data)
		if err != nil || !bytes.Equal(data, want) || got[0].Method != MethodSwap || !reflect.DeepEqual(got[0].Swapped, result) ||
			!reflect.DeepEqual(SwapResultFromWire(m), result) {
			t.Errorf("%+v is encoded as %x, want %x; decoded: %+v, %v", result, data, want, got, err)
		}
	}
}

func TestNeverExpires(t *testing.T) {
	at := time.Unix(1, 0)
	reserved := sema.Info{Owner: "me", CreatedAt: at}
	reserved.SetWaitingFor("b")
	for _, info := range []sema.Info{{}, {Token: 1}, reserved, {Token: 1, CreatedAt: at, Timeout: 1, ExpiresAt: at}} {
		if NeverExpires(info) {
			t.Errorf("true for %+v", info)
		}
	}
	if !NeverExpires(sema.Info{CreatedAt: at}) {
		t.Error("false for a redacted lock without a TTL")
	}
}
