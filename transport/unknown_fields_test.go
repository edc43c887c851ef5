package transport_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// unknownFields holds encoded fields that Terms, ExtraTerms and Part do not have.
var unknownFields = map[string][]byte{
	"varint":                 {0xf8, 0x01, 5},
	"zero":                   {0xf8, 0x01, 0},
	"bytes":                  {0xfa, 0x01, 1, 'x'},
	"fixed32":                {0xfd, 0x01, 1, 2, 3, 4},
	"fixed64":                {0xf9, 0x01, 1, 2, 3, 4, 5, 6, 7, 8},
	"group":                  {0xfb, 0x01, 0xfc, 0x01},
	"known number as varint": {0x08, 5},
}

func multiLockTerms() *semav1.Terms {
	return &semav1.Terms{Extra: &semav1.ExtraTerms{Timeout: durationpb.New(time.Minute), Also: []*semav1.Part{{Name: "b"}, {Name: "c"}}}}
}

func acquireWith(terms *semav1.Terms) *semav1.AcquireRequest {
	return &semav1.AcquireRequest{Name: "a", Owner: "me", Terms: terms, Attempt: &semav1.Attempt{Client: id16(1), Seq: 1}}
}

func waitWith(terms *semav1.Terms) *semav1.WaitRequest {
	return &semav1.WaitRequest{Name: "a", Owner: "me", Terms: terms, Attempt: &semav1.Attempt{Client: id16(1), Seq: 1}}
}

func TestUnknownLockOptionIsRejected(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", leader.addr)
		ctx := testContext(t)
		for _, node := range []*testNode{leader, follower} {
			stream := openTestExchange(t, ctx, node.client)
			id := uint64(0)
			exchange := func(call *semav1.Call) error {
				id++
				call.Id = id
				stream.send(call)
				return stream.failed(id)
			}
			for field, in := range map[string]func(*semav1.Terms) proto.Message{
				"terms":            func(m *semav1.Terms) proto.Message { return m },
				"terms.extra":      func(m *semav1.Terms) proto.Message { return m.Extra },
				"terms.extra.also": func(m *semav1.Terms) proto.Message { return m.Extra.Also[1] },
			} {
				for kind, unknown := range unknownFields {
					terms := multiLockTerms()
					in(terms).ProtoReflect().SetUnknown(unknown)
					number, _, _ := protowire.ConsumeTag(unknown)
					_, acquireErr := node.client.Acquire(ctx, acquireWith(terms))
					_, waitErr := wire.ReceiveWait(node.client, ctx, waitWith(terms), func(*semav1.WaitResponse) error { return nil })
					for method, err := range map[string]error{
						"Acquire": acquireErr, "Wait": waitErr,
						"multiplexed Acquire": exchange(&semav1.Call{Request: &semav1.Call_Acquire{Acquire: acquireWith(terms)}}),
						"multiplexed Wait":    exchange(&semav1.Call{Request: &semav1.Call_Wait{Wait: waitWith(terms)}}),
					} {
						if invalid, ok := errors.AsType[*sema.InvalidError](wire.ErrorFromStatus(err)); status.Code(err) != codes.InvalidArgument || !ok ||
							invalid.Field != field || invalid.Value != fmt.Sprint("unknown field ", number) {
							t.Errorf("%s at %s, %s in %s: got %v, want an InvalidError for field %d", method, node.id, kind, field, err, number)
						}
					}
				}
			}
			if got := slices.Concat(leader.Requests(), follower.Requests()); len(got) != 0 {
				t.Fatalf("the backends received %v", got)
			}
			defer func() { // after both nodes were checked, because this call reaches their backends
				stream.send(acquireCall(0, node.id))
				if a := stream.response(0); a.GetAcquire().GetInfo().GetStatus() != semav1.Status_ACQUIRED {
					t.Errorf("a valid call on the same stream got %v, want a grant", a)
				}
			}()
		}
	})
}

func TestUnknownFieldsOutsideLockOptionsAreIgnored(t *testing.T) {
	request := acquireWith(multiLockTerms())
	want, err := wire.AcquireFromWire(request)
	if err != nil {
		t.Fatal(err)
	}
	call := &semav1.Call{Request: &semav1.Call_Acquire{Acquire: request}}
	for _, m := range []proto.Message{call, request, request.Attempt, request.Terms.Extra.Timeout} {
		m.ProtoReflect().SetUnknown(slices.Concat(unknownFields["varint"], unknownFields["fixed32"]))
	}
	if got, err := wire.AcquireFromWire(request); err != nil || *got.Terms != *want.Terms {
		t.Errorf("unary request: got %+v, %v, want %+v", got, err, want)
	}
	calls, err := decodeCalls(marshal(t, &semav1.ExchangeRequest{Calls: []*semav1.Call{call}}))
	if err != nil || len(calls) != 1 || calls[0].Err != nil || *calls[0].Terms != *want.Terms {
		t.Errorf("multiplexed request: got %+v, %v, want %+v", calls, err, want)
	}

	terms := multiLockTerms()
	for _, m := range []proto.Message{terms, terms.Extra, terms.Extra.Also[0]} {
		m.ProtoReflect().SetUnknown(unknownFields["varint"])
	}
	info := &semav1.Info{Sharing: &semav1.Sharing{Terms: terms}}
	if got := wire.InfoFromWire(info).Sharing().Terms; got != *want.Terms {
		t.Errorf("unary response: got %+v, want %+v", got, *want.Terms)
	}
	answer := &semav1.Answer{Response: &semav1.Answer_Acquire{Acquire: &semav1.AcquireResponse{Info: info}}}
	answers, _, err := decodeAnswers(marshal(t, &semav1.ExchangeResponse{Answers: []*semav1.Answer{answer}}))
	if err != nil || len(answers) != 1 || answers[0].Err != nil || answers[0].Info.Sharing().Terms != *want.Terms {
		t.Errorf("multiplexed response: got %+v, %v, want %+v", answers, err, *want.Terms)
	}
}

// Protobuf merges the occurrences of a message field. Keeping only the last would drop the options of the others.
func TestExchangeMergesRepeatedTerms(t *testing.T) {
	request := slices.Concat(marshal(t, acquireWith(&semav1.Terms{Shared: true})), marshal(t, acquireWith(multiLockTerms())))
	call := protowire.AppendBytes([]byte{0x1a}, request)
	got, err := decodeCalls(protowire.AppendBytes([]byte{0x0a}, call))
	if err != nil || len(got) != 1 || got[0].Err != nil || !got[0].Terms.Shared || got[0].Terms.Also.Len() != 2 {
		t.Errorf("got %+v, %v, want a shared lock with two further names", got, err)
	}
}
