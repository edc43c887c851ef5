package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil/fuzz"
	"github.com/semanode/sema/internal/wire"
)

func callOf(method, request string) string {
	return fmt.Sprintf(`{"method": %q, "request": %s}`, method, request)
}

func batchOf(calls ...string) string { return `{"calls": [` + strings.Join(calls, ", ") + `]}` }

// batch sends a valid batch, and converts its results to the responses that they stand for.
func (h *harness) batch(calls ...string) (replies []reply) {
	h.t.Helper()
	var got batchJSON
	if err := json.Unmarshal([]byte(h.want(200, "POST", batchPath, batchOf(calls...)).text), &got); err != nil || len(got.Results) != len(calls) {
		h.t.Fatalf("got %+v and error %v, want %d results", got, err, len(calls))
	}
	for _, result := range got.Results {
		r := reply{status: result.Status, body: result.Body.(map[string]any), header: http.Header{}}
		if result.RetryAfter != 0 {
			r.header.Set("Retry-After", fmt.Sprint(result.RetryAfter))
		}
		replies = append(replies, r)
	}
	return replies
}

func TestBatchedCallGetsTheResponseOfItsRoute(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		twin := newHarness(h.t, Config{})
		random := rand.New(rand.NewPCG(1, 1))
		token := "1"
		seen := map[int]bool{}
		for i := range 500 {
			hold := `{"name": "a", "token": "` + token + `"}`
			numbered := fmt.Sprintf(`{"name": "a", "client": "c", "attempt": "%d", "lowestOpen": 1}`, 1+i/20)
			calls := [][2]string{{"touch", hold}, {"release", hold}, {"acquire", numbered}, {"release", numbered},
				{"acquire", `{"name": "a"}`}, {"acquire", fmt.Sprintf(`{"name": "a", "attempt": "%d"}`, i/20)},
				{"acquire", `{"name": "a", "timeuot": "1s"}`}, {"touch", `{}`}}
			c := calls[random.IntN(len(calls))]
			want := twin.send(h.t.Context(), "POST", "/v1/"+c[0], c[1])
			got := h.batch(callOf("release", `{"name": 1}`), callOf(c[0], c[1]))[1]
			if got.status != want.status || !reflect.DeepEqual(got.body, want.body) {
				h.t.Fatalf("call %d, %s: got %d %v, want %d %v", i, c, got.status, got.body, want.status, want.body)
			}
			if seen[got.status] = true; got.str("token") != "" {
				token = got.str("token")
			}
		}
		if !seen[200] || !seen[400] || !seen[409] || !seen[410] {
			h.t.Errorf("the calls covered only the statuses %v", seen)
		}
	})
}

func TestFullBatchRunsConcurrentlyAndKeepsItsOrder(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			time.Sleep(rand.N(time.Second))
			return apply()
		})
		var calls []string
		for i := range maxBatchCalls {
			calls = append(calls, callOf("acquire", fmt.Sprintf(`{"name": "%0512d"}`, i)))
		}
		began := time.Now()
		for i, r := range h.batch(calls...) {
			if r.status != 200 || r.str("name") != fmt.Sprintf("%0512d", i) {
				h.t.Fatalf("result %d is %d %v", i, r.status, r.body)
			}
		}
		if took := time.Since(began); took > time.Second {
			h.t.Errorf("the batch took %v, which is longer than any of its calls", took)
		}
	})
}

func TestBatchedCallsFailIndependently(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.node.Intercept(func(_ context.Context, req any, apply func() error) error {
			switch acquire, _ := req.(wire.AcquireRequest); {
			case acquire.Name == "lost" && h.node.Holder("lost").Token == 0:
				_ = apply() // its retries are rejected
				return fakenode.ErrLost
			case acquire.Name == "lost", acquire.Name == "shed":
				return sema.ErrOverloaded
			}
			return apply()
		})
		var calls, got []string
		for _, fields := range []string{`"lost"`, `"shed"`, `"waits", "wait": "1s"`, `"large"` + strings.Repeat(" ", maxRequestBytes), `"free"`} {
			calls = append(calls, callOf("acquire", `{"attempt": "x", "name": `+fields+`}`))
		}
		for _, r := range h.batch(calls...) {
			got = append(got, fmt.Sprint(r.status, r.header["Retry-After"]))
		}
		if want := []string{"504 []", "503 [1]", "400 []", "413 []", "200 []"}; !slices.Equal(got, want) {
			h.t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestRejectedBatchHasNoEffect(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	valid := callOf("acquire", `{"name": "a"}`)
	for _, body := range []string{`{}`, `{"calls": null}`, `{"calls": ` + valid + `}`, batchOf(), batchOf(valid, "1"),
		batchOf(valid, callOf("touch", `{}`)), batchOf(valid, callOf("force-release", `{}`)), batchOf(valid, callOf("release", `[]`)),
		batchOf(valid, `{"method": "release"}`), batchOf(valid, callOf("release", "{\"name\": \"\xff\"}")),
		batchOf(valid, `{"method": "release", "request": {}, "id": 1}`)} {
		h.want(400, "POST", batchPath, body)
	}
	largest := batchOf(valid) + strings.Repeat(" ", maxBatchBytes-len(batchOf(valid)))
	h.want(413, "POST", batchPath, largest+" ")
	h.want(413, "POST", batchPath, batchOf(slices.Repeat([]string{valid}, maxBatchCalls+1)...))
	if requests := h.node.Requests(); len(requests) > 0 {
		t.Errorf("the node received %v", requests)
	}
	h.want(200, "POST", batchPath, largest)
}

func TestUndeliveredBatchUndoesOnlyAcquiresWithoutAttempt(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.node.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, ok := req.(wire.ReleaseRequest); ok {
				time.Sleep(time.Second)
			}
			return apply()
		})
		ctx, cancel := context.WithTimeout(h.t.Context(), time.Second/2)
		defer cancel()
		r := h.send(ctx, "POST", batchPath, batchOf(callOf("acquire", `{"name": "unkeyed"}`),
			callOf("acquire", `{"name": "keyed", "attempt": "x"}`), callOf("release", `{"name": "slow", "token": "9"}`)))
		if unkeyed, keyed := h.node.Holder("unkeyed"), h.node.Holder("keyed"); r.status != 504 || unkeyed.Token != 0 || keyed.Token == 0 {
			h.t.Errorf("got %d %s with the holders %+v and %+v", r.status, r.text, unkeyed, keyed)
		}
	})
}

// writeMeter records the size of the largest write.
type writeMeter struct {
	*httptest.ResponseRecorder
	largest int
}

func (m *writeMeter) Write(data []byte) (int, error) {
	m.largest = max(m.largest, len(data))
	return m.ResponseRecorder.Write(data)
}

func TestLargeBatchResponseIsWrittenInPieces(t *testing.T) {
	t.Parallel()
	info := sema.Info{Name: "a", Token: 1}
	info.SetSharing(sema.Sharing{Slots: strings.Repeat("9999,", sema.MaxPermits-1) + "9999"})
	for calls, wantLength := range map[int]bool{2: true, 16: false} {
		w := &writeMeter{ResponseRecorder: httptest.NewRecorder()}
		results := slices.Repeat([]resultJSON{{Status: 200, Body: heldLock(info), RetryAfter: calls - 2}}, calls)
		response{status: 200, body: batchJSON{results}}.write(w, httptest.NewRequest("POST", batchPath, nil))
		want, _ := json.Marshal(batchJSON{slices.Repeat([]resultJSON{{Status: 200, Body: heldToJSON(info), RetryAfter: calls - 2}}, calls)})
		if w.Body.String() != string(want)+"\n" {
			t.Errorf("%d calls: the body differs from that of package json", calls)
		}
		if length := w.Result().ContentLength; w.largest > 2*maxBatchBytes || (length >= 0) != wantLength {
			t.Errorf("%d calls: got a write of %d bytes and the Content-Length %d", calls, w.largest, length)
		}
	}
}

// FuzzBatch checks that a batch is either rejected without effect, or has the calls that package json finds in it.
func FuzzBatch(tf *testing.F) {
	f := fuzz.New(tf, 10_000)
	for _, body := range []string{
		batchOf(callOf("acquire", `{"name": "a", "also": [{"name": "]"}]}`), callOf("release", `{"name": "a\",", "token": "1"}`)),
		batchOf(callOf("acquire", `{"name": "a", "wait": "1h", "client": "c", "attempt": "1", "lowestOpen": 1}`)),
		`{"calls":[ {"request":{"name":"a","token":1},"m\u0065thod":"touch"} ,{"method":"touch","request":{ }} ] }`,
		`{"calls":[ ]}`, `{"calls":[1]}`, `{"calls":[[],null]}`, `{"calls":"[,"}`, batchOf(callOf("touch", "null")),
	} {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		h := newHarness(t, Config{})
		r := h.send(t.Context(), "POST", batchPath, body)
		if r.status != 200 {
			if requests := h.node.Requests(); r.error("code") != "INVALID" || len(requests) > 0 {
				t.Fatalf("got %s after the requests %v", r.text, requests)
			}
			return
		}
		var want struct{ Calls []struct{ Method string } }
		results := r.body["results"].([]any)
		if err := json.Unmarshal([]byte(strings.TrimPrefix(body, "\ufeff")), &want); err != nil || len(want.Calls) != len(results) {
			t.Fatalf("got %s for the calls %v, with error %v", r.text, want.Calls, err)
		}
		for i, c := range want.Calls {
			result := results[i].(map[string]any)
			checkDocumented(t, "POST", "/v1/"+c.Method, int(result["status"].(float64)), result["body"])
		}
	})
}

func TestBatchesInProgressAreLimited(t *testing.T) {
	a := api{Config: Config{Backend: func(*http.Request) Backend { return fakeBackend{} }}} // invalid calls need no backend
	send := func(method string, calls int) error {
		_, err := a.batch(&http.Request{}, &batchRequest{slices.Repeat(batchCalls{{method, []byte(`{"name": 1}`)}}, calls)})
		return err
	}
	a.batched.withAcquires.Store(maxBatchedCalls - 2)
	for range 2 {
		if over, within, renewals := send("acquire", 3), send("acquire", 2), send("touch", 3); over != sema.ErrOverloaded || within != nil || renewals != nil {
			t.Errorf("got %v over the limit, %v within it, and %v for renewals", over, within, renewals)
		}
	}
}
