package wire

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire/semav1"
)

func also(names ...string) sema.Parts {
	parts := make([]sema.Part, len(names))
	for i, name := range names {
		parts[i].Name = name
	}
	return sema.NewParts(parts...)
}

// A node that skips the extra terms must find no TTL, and so reject the request.
func TestRequestWithoutItsExtraTermsIsInvalid(t *testing.T) {
	for feature, terms := range map[string]sema.Terms{
		"multi-locks":       {Also: also("b")},
		"maximum hold time": {Permits: 2, AtMost: time.Hour},
	} {
		c := Call{Method: MethodAcquire, Name: "a", Owner: "me", Timeout: time.Minute, Terms: &terms}
		m := new(requests).acquireToWire(&c)
		if req, err := AcquireFromWire(m); err != nil || req.Timeout != time.Minute || *req.Terms != terms {
			t.Errorf("%s: a current node decodes %+v, %v", feature, req, err)
		}
		m.Terms.Extra = nil
		stripped, _ := AcquireFromWire(m)
		if err := stripped.Validate(); !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", feature, err)
		}
	}
}

func TestInvalidExtraTermsAreRejected(t *testing.T) {
	minute := durationpb.New(time.Minute)
	many := make([]*semav1.Part, 1000)
	for i := range many {
		many[i] = &semav1.Part{Name: fmt.Sprint(i)}
	}
	for want, m := range map[string]*semav1.AcquireRequest{
		"only inside terms.extra": {Terms: &semav1.Terms{Timeout: minute, Extra: &semav1.ExtraTerms{Timeout: minute, AtMost: minute}}},
		"only inside terms":       {Timeout: minute, Terms: &semav1.Terms{Extra: &semav1.ExtraTerms{Timeout: minute, AtMost: minute}}},
		"33 names":                {Terms: &semav1.Terms{Extra: &semav1.ExtraTerms{Timeout: minute, Also: many[:32]}}},
		"1001 names":              {Terms: &semav1.Terms{Extra: &semav1.ExtraTerms{Timeout: minute, Also: many}}},
	} {
		check := func(decoder string, terms *sema.Terms, err error) {
			if !errors.Is(err, sema.ErrInvalid) || !strings.Contains(err.Error(), want) || terms.Also.Len() > maxAlso {
				t.Errorf("%s decoder: got %v and %d parts, want an error with %q", decoder, err, terms.Also.Len(), want)
			}
		}
		req, err := AcquireFromWire(m)
		check("unary", req.Terms, err)
		data, err := proto.Marshal(&semav1.ExchangeRequest{Calls: []*semav1.Call{{Request: &semav1.Call_Acquire{Acquire: m}}}})
		if err == nil {
			err = ReadCalls(data, func(c *CallMessage) { check("stream", c.Terms, c.Err) })
		}
		if err != nil {
			t.Errorf("%s: the whole message failed: %v", want, err)
		}
	}
}

func TestCheckEncodableRejectsBadParts(t *testing.T) {
	for name, valid := range map[string]bool{"b": true, "\xff": false, strings.Repeat("x", MaxMessageBytes): false} {
		c := Call{Method: MethodWait, Name: "a", Owner: "me", Timeout: time.Minute, Terms: &sema.Terms{Also: also(name)}}
		if err := CheckEncodable(&c); (err == nil) != valid {
			t.Errorf("%.8q: got %v, want valid=%v", name, err, valid)
		}
	}
}

func TestCutoffReasonSurvivesErrorsAndOutcomes(t *testing.T) {
	for _, reason := range []sema.CutoffReason{sema.MaxHoldTime, sema.Revoked} {
		rejected := &sema.CutoffError{Reason: reason}
		if got := ErrorFromStatus(ErrorToStatus(fmt.Errorf("renew: %w", rejected))); !reflect.DeepEqual(got, rejected) {
			t.Errorf("got %#v, want %#v", got, rejected)
		}
		want := []TouchOutcome{{Cutoff: reason}, {Err: rejected}, {Err: sema.ErrNotHeld}, {}}
		if got := OutcomesFromWire(OutcomesToWire(want)); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	if got := reasonFromWire(256); got != sema.Revoked {
		t.Errorf("unknown reason: got %v, want revoked", got)
	}
}

func TestMentionsOtherNames(t *testing.T) {
	var limited, multi sema.Info
	limited.SetSharing(sema.Sharing{Terms: sema.Terms{AtMost: time.Hour}})
	multi.SetSharing(sema.Sharing{Terms: sema.Terms{Also: also("b")}})
	plain := sema.Change{Semaphores: []sema.Semaphore{{Holders: []sema.Info{limited}}}, Ended: []sema.EndedHold{{Info: limited}}}
	if MentionsOtherNames(AppendChange(nil, plain)) {
		t.Error("got true for a change without multi-locks")
	}
	for what, c := range map[string]sema.Change{
		"holder":      {Semaphores: []sema.Semaphore{{Holders: []sema.Info{limited, multi}}}},
		"reservation": {Semaphores: []sema.Semaphore{{Reservations: []sema.Reservation{{WaitingFor: "b"}}}}},
		"waiter":      {Semaphores: []sema.Semaphore{{Line: []sema.Ticket{{}, {Also: also("b")}}}}},
		"ended lock":  {Ended: []sema.EndedHold{{Info: multi}}},
	} {
		if !MentionsOtherNames(AppendChange(AppendChange(nil, plain), c)) {
			t.Errorf("%s: got false", what)
		}
	}
}

func TestFitListCountsReservations(t *testing.T) {
	reservations := make([]sema.Reservation, 100)
	for i := range reservations {
		reservations[i] = sema.Reservation{Owner: strings.Repeat("o", sema.MaxOwnerBytes),
			WaitingFor: strings.Repeat("n", sema.MaxNameBytes)}
	}
	page := sema.ListResult{Reservations: map[string][]sema.Reservation{}}
	for i := range 20 {
		name := fmt.Sprintf("%02d", i)
		page.Infos = append(page.Infos, sema.Info{Name: name})
		page.Reservations[name] = reservations
	}
	m := ListResultToWire(page)
	FitList(m)
	got := ListResultFromWire(m)
	size := proto.Size(m)
	if size > MaxMessageBytes || len(got.Reservations) != len(got.Infos) || got.Next != got.Infos[len(got.Infos)-1].Name {
		t.Errorf("got %d bytes, %d names, %d with reservations, next %q", size, len(got.Infos), len(got.Reservations), got.Next)
	}
	if !reflect.DeepEqual(got.Reservations["00"], reservations) {
		t.Error("the reservations changed")
	}
}
