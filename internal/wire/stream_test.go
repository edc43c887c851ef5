package wire

import (
	"bytes"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/lib/protoenc"
)

var streamMethods = []Method{MethodAcquire, MethodWait, MethodTouch, MethodRelease, MethodGet, MethodSwap}

// fullCall returns a successful call that sets every field of its method. All its strings contain text.
func fullCall(method Method, text string) Call {
	c := Call{Method: method, Name: text, Trace: bytes.Repeat([]byte{text[0]}, TraceBytes)}
	if method != MethodGet {
		c.Attempt = sema.Attempt{Client: sema.ClientID{text[0]}, Seq: 9, LowestOpen: 8}
	}
	at := time.Unix(int64(text[0]), 5).UTC()
	c.Info = sema.Info{Status: sema.Acquired, Name: "other " + text, Owner: text, Timeout: time.Minute + 1, Token: 7,
		ExpiresAt: at, CreatedAt: at, UpdatedAt: at, Waiting: 2, Expired: true}
	c.Info.SetSharing(sema.Sharing{Terms: sema.Terms{Permits: 2}, Slots: text})
	c.Info.SetCutoff(sema.Cutoff{Reason: sema.Revoked, At: at, In: time.Second})
	switch method {
	case MethodWait:
		c.Positions = true
		c.Under = c.Under.Append(nesting.Lock{Name: text, Token: 3})
		fallthrough
	case MethodAcquire:
		c.Owner = text
		c.Timeout = time.Minute + 1
		c.Retry = true
		c.Terms = &sema.Terms{Permits: 2, Also: also(text)}
	case MethodTouch:
		c.Token = 7
	case MethodRelease:
		c.Token = 7
		c.Answer = Answer{Released: true}
	case MethodGet:
		c.Token = 7
		c.Stale = true
		c.Line = 1
		c.Tickets = []sema.Ticket{{Position: 1, Owner: text}}
	case MethodSwap:
		c.Name = ""
		c.Steps = &[]SwapStep{{Name: text}}
		c.Answer = Answer{Swapped: &SwapResult{Applied: true, Keys: []KeyState{{Owner: text}}}}
	}
	return c
}

func emptyCall(method Method) Call {
	c := Call{Method: method}
	if method == MethodSwap {
		c.Steps = new([]SwapStep)
		c.Swapped = new(SwapResult)
	}
	return c
}

// encodeAll returns an ExchangeRequest and an ExchangeResponse with the calls, whose IDs are their indexes.
func encodeAll(calls ...Call) (request, response []byte) {
	for i := range calls {
		request = AppendCall(request, uint64(i), &calls[i], 0)
		response = AppendAnswer(response, uint64(i), &calls[i])
	}
	return request, response
}

func mustReadCalls(t *testing.T, data []byte, want int) (calls []Call) {
	t.Helper()
	if err := ReadCalls(data, func(m *CallMessage) { calls = append(calls, m.Call) }); err != nil || len(calls) != want {
		t.Fatalf("got %d calls and %v, want %d", len(calls), err, want)
	}
	return calls
}

func mustReadAnswers(t *testing.T, data []byte, want int) []AnswerMessage {
	t.Helper()
	answers, _, err := ReadAnswers(nil, data)
	if err != nil || len(answers) != want {
		t.Fatalf("got %d responses and %v, want %d", len(answers), err, want)
	}
	return answers
}

func checkRequest(t *testing.T, got, want Call) {
	t.Helper()
	if want.Answer = (Answer{}); !reflect.DeepEqual(got, want) {
		t.Errorf("%v: got the request %+v, want %+v", want.Method, got, want)
	}
}

func checkResponse(t *testing.T, got AnswerMessage, want Call) {
	t.Helper()
	if got.Method != want.Method || !reflect.DeepEqual(got.Answer, want.Answer) {
		t.Errorf("%v: got the response %+v, want %+v", want.Method, got, want.Answer)
	}
}

// A call gets nothing from an earlier one, and neither a later call nor the reuse of the buffer changes it.
func TestReusedMessagesKeepCallsApart(t *testing.T) {
	var calls []Call
	for _, first := range streamMethods {
		for _, second := range streamMethods {
			calls = append(calls, fullCall(first, "a"), emptyCall(second), fullCall(second, "b"))
		}
	}
	request, response := encodeAll(calls...)
	requests := mustReadCalls(t, request, len(calls))
	responses := mustReadAnswers(t, response, len(calls))
	clear(request)
	clear(response)
	for i, want := range calls {
		checkRequest(t, requests[i], want)
		checkResponse(t, responses[i], want)
	}
}

func TestUndecodableCallFailsAlone(t *testing.T) {
	for _, method := range streamMethods {
		good := fullCall(method, "a")
		request, response := encodeAll(good, fullCall(method, "BAD"), good)
		corrupt := func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("BAD"), []byte("B\xffD")) }

		requests := mustReadCalls(t, corrupt(request), 3)
		checkRequest(t, requests[0], good)
		checkRequest(t, requests[2], good)
		if bad := requests[1]; bad.Method != method || !errors.Is(bad.Err, sema.ErrInvalid) || !strings.Contains(bad.Err.Error(), "UTF-8") {
			t.Errorf("%v: got the request %+v, want ErrInvalid", method, bad)
		}

		responses := mustReadAnswers(t, corrupt(response), 3)
		checkResponse(t, responses[0], good)
		checkResponse(t, responses[2], good)
		hasText := method != MethodRelease
		if bad := responses[1]; hasText && status.Code(bad.Err) != codes.Internal {
			t.Errorf("%v: got the response %+v, want the code Internal", method, bad)
		}
	}
}

func TestUnencodableCallFailsAlone(t *testing.T) {
	for _, method := range streamMethods {
		good := fullCall(method, "a")
		bad := fullCall(method, "\xff")
		bad.Trace = nil
		request, response := encodeAll(good, bad, good)

		requests := mustReadCalls(t, request, 3)
		checkRequest(t, requests[0], good)
		checkRequest(t, requests[1], emptyCall(method)) // which has no valid name
		checkRequest(t, requests[2], good)

		responses := mustReadAnswers(t, response, 3)
		checkResponse(t, responses[0], good)
		checkResponse(t, responses[2], good)
		hasText := method != MethodRelease
		if bad := responses[1]; hasText && status.Code(bad.Err) != codes.Internal {
			t.Errorf("%v: got the response %+v, want the code Internal", method, bad)
		}
	}
}

func TestUnencodablePlaceKeepsItsPosition(t *testing.T) {
	place := sema.Place{Position: 3, Holder: sema.Info{Owner: "\xff"}}
	got := mustReadAnswers(t, AppendPlace(nil, 1, &place, "a"), 1)[0]
	if !got.Queued || *got.Place != (sema.Place{Position: 3}) {
		t.Errorf("got %+v, want only the position", got)
	}
}

// allocatedBytes returns the memory that the process allocates while f runs.
func allocatedBytes(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// Decoded at once, either message would take tens of megabytes.
func TestReadCallsNeedsLittleMemory(t *testing.T) {
	emptyGets := bytes.Repeat([]byte{0x0a, 0x02, 0x3a, 0x00}, MaxMessageBytes/4)
	emptySteps := bytes.Repeat([]byte{0x0a, 0x00}, MaxMessageBytes/2)
	hugeSwap := protoenc.Bytes(nil, 1, protoenc.Bytes(nil, swapField, emptySteps))
	for _, tc := range []struct {
		what    string
		message []byte
		want    error
	}{{"many calls", emptyGets, nil}, {"one huge call", hugeSwap, sema.ErrInvalid}} {
		var err, callErr error
		n := allocatedBytes(func() { err = ReadCalls(tc.message, func(m *CallMessage) { callErr = m.Err }) })
		if err != nil || !errors.Is(callErr, tc.want) || n > MaxMessageBytes {
			t.Errorf("%s: allocated %d bytes, and got %v and the call's error %v", tc.what, n, err, callErr)
		}
	}
}

func TestLargestValidRequestIsDecoded(t *testing.T) {
	name := strings.Repeat("n", sema.MaxNameBytes)
	c := fullCall(MethodWait, "a")
	c.Name = name
	c.Owner = strings.Repeat("o", sema.MaxOwnerBytes)
	c.Terms.Also = also(slices.Repeat([]string{name}, maxAlso)...)
	for range nesting.MaxLocks {
		c.Under = c.Under.Append(nesting.Lock{Name: name[:nesting.MaxBytes/nesting.MaxLocks], Token: 1})
	}
	checkRequest(t, mustReadCalls(t, AppendCall(nil, 1, &c, 0), 1)[0], c)
}
