package httpapi

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// inBubble runs a test in virtual time.
func inBubble(t *testing.T, cfg Config, test func(h *harness)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(newHarness(t, cfg)) })
}

func TestAttemptAcquiresOnceThroughAnyNode(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		const mine, yours = `{"name": "a", "timeout": "1m", "attempt": "mine"}`, `{"name": "a", "attempt": "yours"}`
		other := h.otherNode(Config{})
		first := h.want(200, "POST", "/v1/acquire", mine)
		time.Sleep(50 * time.Second)
		again := other.want(200, "POST", "/v1/acquire", mine)
		if again.str("token") != first.str("token") || again.str("expiresAt") <= first.str("expiresAt") {
			t.Errorf("got %s\nand then %s\nwant the same lock with a full TTL", first.text, again.text)
		}
		refused := h.want(409, "POST", "/v1/acquire", yours)
		if refused.str("holderToken") != first.str("token") || refused.str("holderCreatedAt") != first.str("createdAt") ||
			refused.str("holderUpdatedAt") <= first.str("createdAt") || refused.str("holderTimeout") != "1m0s" || refused.body["waiting"] != 0.0 {
			t.Errorf("refused: %s", refused.text)
		}
		h.want(200, "POST", "/v1/release", `{"name": "a", "token": "`+first.str("token")+`"}`)
		other.want(410, "POST", "/v1/acquire", mine)
		other.want(409, "POST", "/v1/acquire", yours) // a rejection is final
	})
}

func TestTTLHasTwoNames(t *testing.T) {
	for _, test := range []struct{ fields, ttl, invalidField string }{
		{fields: `"owner": "me"`, ttl: "30s"},
		{fields: `"ttl": "1m"`, ttl: "1m0s"},
		{fields: `"timeout": "1m"`, ttl: "1m0s"},
		{fields: `"ttl": "1m", "timeout": "60s"`, ttl: "1m0s"},
		{fields: `"ttl": null, "timeout": "1m"`, ttl: "1m0s"},
		{fields: `"ttl": "1m", "timeout": null`, ttl: "1m0s"},
		{fields: `"ttl": "1m", "timeout": "5s"`, invalidField: "timeout"},
		{fields: `"ttl": "1m", "timeout": "0s"`, invalidField: "timeout"},
		{fields: `"ttl": "0s"`, invalidField: "ttl"},
		{fields: `"ttl": "200h"`, invalidField: "ttl"},
		{fields: `"ttl": 30`, invalidField: "ttl"},
		{fields: `"timeout": "1ms"`, invalidField: "timeout"},
	} {
		t.Run(test.fields, func(t *testing.T) {
			inBubble(t, Config{}, func(h *harness) {
				alone := h.send(h.t.Context(), "POST", "/v1/acquire", `{"name": "a", `+test.fields+`}`)
				batched := h.batch(callOf("acquire", `{"name": "b", `+test.fields+`}`))[0]
				for _, r := range []reply{alone, batched} {
					if r.str("timeout") != test.ttl || r.error("field") != test.invalidField {
						h.t.Errorf("got %s, want the TTL %q and the invalid field %q", r.text, test.ttl, test.invalidField)
					}
				}
			})
		})
	}
}

// A caller that reuses an attempt with other options must not be led to believe that they were granted.
func TestReusedAttemptWithOtherOptionsIsRejected(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "attempt": "x", "shared": true}`)
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "attempt": "x", "shared": true, "timeout": "30s", "weight": 1, "wait": "1m"}`)
		for _, options := range []string{"", `, "shared": true, "timeout": "1h"`, `, "permits": 2`} {
			if r := h.want(400, "POST", "/v1/acquire", `{"name": "a", "attempt": "x"`+options+`}`); r.error("field") != "attempt" {
				t.Errorf("%q: %s", options, r.text)
			}
		}
	})
}

// Two machines that use the same idempotency key must not both get the lock.
func TestAttemptIsScopedToCallerOwnerAndName(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.caller = "anna"
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "owner": "one", "attempt": "nightly"}`)
		h.want(409, "POST", "/v1/acquire", `{"name": "a", "owner": "two", "attempt": "nightly"}`)
		h.want(200, "POST", "/v1/acquire", `{"name": "b", "owner": "one", "attempt": "nightly"}`)
		h.caller = "ben"
		h.want(409, "POST", "/v1/acquire", `{"name": "a", "owner": "one", "attempt": "nightly"}`)
	})
}

func TestAcquireWaitsInQueue(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "owner": "first", "timeout": "1h"}`)
		for _, attempt := range []string{"", `, "attempt": "x"`} {
			began := time.Now()
			refused := h.want(409, "POST", "/v1/acquire", `{"name": "a", "wait": "10m"`+attempt+`}`)
			if refused.str("holder") != "first" || time.Since(began).Round(time.Second) != 10*time.Minute {
				t.Errorf("after %v: %s", time.Since(began), refused.text)
			}
		}
		token := h.want(200, "POST", "/v1/acquire", `{"name": "b", "timeout": "1h"}`).str("token")
		go func() {
			time.Sleep(2 * time.Minute)
			h.want(200, "POST", "/v1/release", `{"name": "b", "token": "`+token+`"}`)
		}()
		began := time.Now()
		h.want(200, "POST", "/v1/acquire", `{"name": "b", "wait": "10m"}`)
		if time.Since(began) != 2*time.Minute {
			t.Errorf("acquired after %v", time.Since(began))
		}
		synctest.Wait()
	})
}

// A caller that disconnects loses its queue position, unless it has an attempt with which it can
// return.
func TestDisconnectWhileWaiting(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "timeout": "1h"}`)
		for line, attempt := range []string{"", `, "attempt": "x"`} { // the second request stays queued
			ctx, disconnect := context.WithTimeout(h.t.Context(), time.Minute)
			h.send(ctx, "POST", "/v1/acquire", `{"name": "a", "wait": "10m"`+attempt+`}`)
			disconnect()
			if got := h.node.Line("a"); len(got) != line {
				t.Errorf("%q: %q wait, want %d", attempt, got, line)
			}
		}
	})
}

// The caller disconnects after the grant, but before the response.
func TestDisconnectBeforeResponseUndoesUnkeyedGrant(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		for _, tt := range []struct {
			options string
			held    bool
		}{{"", false}, {`, "wait": "10m"`, false}, {`, "attempt": "x"`, true}} {
			ctx, disconnect := context.WithCancel(h.t.Context())
			h.node.Intercept(func(_ context.Context, req any, apply func() error) error {
				err := apply()
				if _, releases := req.(wire.ReleaseRequest); !releases {
					disconnect()
				}
				return err
			})
			h.send(ctx, "POST", "/v1/acquire", `{"name": "a"`+tt.options+`}`)
			if got := h.node.Holder("a"); (got.Token != 0) != tt.held {
				t.Errorf("%q: held by %+v, want held %v", tt.options, got, tt.held)
			}
		}
	})
}

// disconnectingWriter simulates a caller that disconnects as soon as it has read the response.
type disconnectingWriter struct {
	*httptest.ResponseRecorder
	disconnect func()
}

func (w disconnectingWriter) Flush() {
	w.ResponseRecorder.Flush()
	w.disconnect()
}

// Most callers disconnect after reading the response. That must not release their lock.
func TestDisconnectAfterResponseKeepsLock(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		ctx, disconnect := context.WithCancel(h.t.Context())
		w := disconnectingWriter{httptest.NewRecorder(), disconnect}
		h.handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "POST", "http://127.0.0.1/v1/acquire", strings.NewReader(`{"name": "a"}`)))
		if held := h.node.Holder("a"); w.Code != 200 || held.Token == 0 || ctx.Err() == nil {
			t.Errorf("got %d %s and holder %+v, want 200 and the lock still held", w.Code, w.Body, held)
		}
	})
}

// Without a leader, the lock's state is unknown, so the response must not claim that it is held.
func TestAcquireWithoutLeaderReturns503(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a"}`)
		h.node.Intercept(func(context.Context, any, func() error) error { return &sema.NotLeaderError{} })
		for _, options := range []string{"", `, "wait": "1s"`, `, "attempt": "x"`, `, "attempt": "x", "wait": "1m"`} {
			began := time.Now()
			r := h.send(h.t.Context(), "POST", "/v1/acquire", `{"name": "a"`+options+`}`)
			if r.status != 503 || r.error("code") != "NOT_LEADER" || time.Since(began) > 2*time.Minute {
				t.Errorf("%q, after %v: %d %s", options, time.Since(began), r.status, r.text)
			}
		}
	})
}

func TestLostResponseIsAnUnknownOutcome(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			return errors.Join(apply(), fakenode.ErrLost)
		})
		for _, options := range []string{"", `, "attempt": "x"`} {
			if r := h.want(504, "POST", "/v1/acquire", `{"name": "a"`+options+`}`); r.error("code") != "OUTCOME_UNKNOWN" {
				t.Errorf("%q: %s", options, r.text)
			}
		}
	})
}

// An acquire with an attempt but no wait is retried until the election is over.
func TestAttemptOutlastsAnElection(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a"}`)
		over := time.Now().Add(3 * time.Second)
		h.node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			if time.Now().Before(over) {
				return &sema.NotLeaderError{}
			}
			return apply()
		})
		h.want(409, "POST", "/v1/acquire", `{"name": "a", "attempt": "x"}`)
	})
}

// The cluster remembers client IDs for hours, and may limit how many an identity uses.
func TestEachIdentityUsesTwoClientIDs(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		clients := map[sema.ClientID]string{}
		for _, caller := range []string{"anna", "ben"} {
			h.caller = caller
			for i := range 20 {
				h.want(200, "POST", "/v1/acquire", fmt.Sprintf(`{"name": "%s%d"}`, caller, i))
				h.want(409, "POST", "/v1/acquire", fmt.Sprintf(`{"name": "%s%d", "wait": "1s"}`, caller, i))
			}
			for _, req := range h.node.Requests() {
				var a sema.Attempt
				switch req := req.(type) {
				case wire.AcquireRequest:
					a = req.Attempt
				case fakenode.Wait:
					a = req.Attempt
				}
				if !a.Client.IsZero() && clients[a.Client] == "" {
					clients[a.Client] = caller
				}
			}
		}
		if len(clients) != 4 {
			t.Errorf("two callers used %d client IDs, want 2 each", len(clients))
		}
	})
}

// A client library numbers its attempts. Each takes effect once, and the cluster counts all of them as
// one client.
func TestNumberedAttempts(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		numbered := func(number, lowestOpen int, more string) string {
			return fmt.Sprintf(`{"name": "a", "client": "random", "attempt": "%d", "lowestOpen": %d%s}`, number, lowestOpen, more)
		}
		first := h.want(200, "POST", "/v1/acquire", numbered(1, 1, ""))
		if again := h.want(200, "POST", "/v1/acquire", numbered(1, 1, `, "retry": true`)); again.str("token") != first.str("token") {
			t.Errorf("the attempt acquired %s, then %s", first.text, again.text)
		}
		h.want(409, "POST", "/v1/acquire", numbered(2, 2, ""))
		h.want(409, "POST", "/v1/acquire", numbered(3, 3, `, "wait": "1s"`))
		if r := h.want(409, "POST", "/v1/acquire", numbered(3, 3, `, "wait": "1s", "retry": true`)); r.str("status") != "OWNED_BY_SOMEONE_ELSE" {
			t.Errorf("a repeated wait is over: %s", r.text)
		}
		h.want(200, "POST", "/v1/release", numbered(1, 1, ""))
		h.want(200, "POST", "/v1/release", numbered(3, 3, "")) // it was still queued, and has been granted the lock
		if held := h.node.Holder("a"); held.Token != 0 {
			t.Errorf("after all attempts were released, it is held by %+v", held)
		}
		h.want(410, "POST", "/v1/acquire", numbered(1, 1, `, "retry": true`))

		// An attempt that is released before it arrives acquires nothing.
		h.want(409, "POST", "/v1/release", numbered(4, 4, ""))
		h.want(409, "POST", "/v1/acquire", numbered(4, 4, ""))

		// As over gRPC, the response reports that an expired lock was reclaimed, and the next attempt
		// acquires it.
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "timeout": "1s"}`)
		time.Sleep(2 * time.Second)
		if r := h.want(409, "POST", "/v1/acquire", numbered(5, 5, "")); r.str("status") != "FORCED_RELEASED" {
			t.Errorf("acquire of an expired lock: got %s, want FORCED_RELEASED", r.text)
		}
		h.want(200, "POST", "/v1/acquire", numbered(6, 6, ""))

		clients := map[sema.ClientID]bool{}
		for _, req := range h.node.Requests() {
			switch req := req.(type) {
			case wire.AcquireRequest:
				clients[req.Attempt.Client] = true
			case fakenode.Wait:
				clients[req.Attempt.Client] = true
			}
		}
		if len(clients) != 2 {
			t.Errorf("got %d client IDs, want the caller's and the node's own", len(clients))
		}
	})
}

func TestNumberedAttemptReportsItsClientID(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		const body = `{"name": "a", "client": "random", "attempt": "1", "lowestOpen": 1}`
		for i, status := range []int{200, 409} {
			h := h.otherNode(Config{})
			h.caller = fmt.Sprint("identity ", i)
			got := h.want(status, "POST", "/v1/acquire", body).header.Get("Sema-Client-Id")
			requests := h.node.Requests()
			want := requests[len(requests)-1].(wire.AcquireRequest).Attempt.Client
			if got != hex.EncodeToString(want[:]) {
				t.Errorf("status %d: got the client ID %q, want %x", status, got, want[:])
			}
		}
		if got := h.want(409, "POST", "/v1/acquire", `{"name": "a"}`).header.Get("Sema-Client-Id"); got != "" {
			t.Errorf("an acquire without a client got the node's own client ID %s", got)
		}
	})
}

func TestNumberedAttemptsAreChecked(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	for _, tt := range []struct{ options, field string }{
		{`"client": "", "attempt": "1", "lowestOpen": 1`, "client"},
		{`"client": "x"`, "attempt"},
		{`"client": "x", "attempt": "one", "lowestOpen": 1`, "attempt"},
		{`"client": "x", "attempt": "0", "lowestOpen": 1`, "attempt"},
		{`"client": "x", "attempt": "5"`, "lowestOpen"},
		{`"client": "x", "attempt": "5", "lowestOpen": 6`, "lowestOpen"},
		{`"client": "x", "attempt": "5000", "lowestOpen": 5`, "lowestOpen"},
		{`"client": "x", "attempt": "5", "lowestOpen": "5"`, "lowestOpen"},
	} {
		for _, path := range []string{"/v1/acquire", "/v1/release"} {
			if r := h.want(400, "POST", path, `{"name": "a", `+tt.options+`}`); r.error("field") != tt.field {
				t.Errorf("%s %s: %s, want the field %s", path, tt.options, r.text, tt.field)
			}
		}
	}
	h.want(400, "POST", "/v1/release", `{"name": "a", "token": "1", "client": "x", "attempt": "1", "lowestOpen": 1}`)
}

func TestWaitsEndWithTheNode(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		stopping, stop := context.WithCancel(h.t.Context())
		h = h.otherNode(Config{Stopping: stopping})
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "timeout": "1h"}`)
		go func() {
			time.Sleep(time.Minute)
			stop()
		}()
		if r := h.want(503, "POST", "/v1/acquire", `{"name": "a", "wait": "10m"}`); r.error("code") != "CLOSED" || !strings.Contains(r.error("message"), "another") {
			t.Errorf("got %s", r.text)
		}
	})
}

func TestWaitUntilQueuedReturnsAfterOneRequest(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		for waiting, status := range []int{200, 409, 409} {
			body := fmt.Sprintf(`{"name": "a", "wait": "1s", "client": "c", "attempt": "%d", "lowestOpen": 1}`, waiting+1)
			req := httptest.NewRequestWithContext(h.t.Context(), "POST", "http://127.0.0.1/v1/acquire", strings.NewReader(body))
			req.Header.Set("Sema-Wait-Until", "queued")
			w := httptest.NewRecorder()
			began := time.Now()
			h.handler.ServeHTTP(w, req)
			lacksHolder := status == 409 && !strings.Contains(w.Body.String(), `"holderToken":"1"`)
			if w.Code != status || lacksHolder {
				h.t.Errorf("got %d %s, want %d", w.Code, w.Body, status)
			}
			queued := len(h.node.Line("a"))
			requests := len(h.node.Requests())
			if took := time.Since(began); took != 0 || queued != waiting || requests != waiting+1 {
				h.t.Errorf("%d are queued after %d requests and %v of virtual time, want %d at once", queued, requests, took, waiting)
			}
		}
	})
}
