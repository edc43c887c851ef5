package httpapi

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// contains fails the test unless the response has all of the given texts.
func (h *harness) contains(r reply, texts ...string) {
	h.t.Helper()
	for _, text := range texts {
		if !strings.Contains(r.text, text) {
			h.t.Errorf("got %d %s, want it to contain %s", r.status, r.text, text)
		}
	}
}

// lockOf returns the body of a request for the lock that r granted.
func lockOf(r reply, name, more string) string {
	return `{"name": "` + name + `", "token": "` + r.str("token") + `"` + more + `}`
}

func TestMaximumHoldTimeEndsRenewals(t *testing.T) {
	inBubbles(t, []string{"", textAttempt, numberedAttempt}, func(h *harness, options string) {
		held := h.want(200, "POST", "/v1/acquire", `{"name": "a", "timeout": "1m", "atMost": "PT30S"`+options+`}`)
		h.contains(held, `"atMost":"30s"`, `"cutoff":{"reason":"maximum","at":"2000-01-01T00:00:30Z","renewableFor":"30s"}`)
		time.Sleep(20 * time.Second)
		h.contains(h.want(200, "POST", "/v1/touch", lockOf(held, "a", "")), `"renewableFor":"10s"`)
		time.Sleep(20 * time.Second)
		h.contains(h.want(409, "POST", "/v1/touch", lockOf(held, "a", "")), `"code":"NOT_HELD"`, `"reason":"maximum"`)
		h.contains(h.want(409, "POST", "/v1/acquire", `{"name": "a"}`), `"reason":"maximum"`)
		h.want(200, "POST", "/v1/release", lockOf(held, "a", ""))
	})
}

func TestRevokeKeepsTheLease(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		held := h.want(200, "POST", "/v1/acquire", `{"name": "a", "timeout": "1m"}`)
		h.want(409, "POST", "/v1/revoke", `{"name": "a", "token": "99"}`)
		h.want(404, "POST", "/v1/revoke", lockOf(held, "b", ""))

		h.failNext(true, sema.ErrOutcomeUnknown)
		revoked := h.want(200, "POST", "/v1/revoke", lockOf(held, "a", `, "grace": "10s"`))
		h.contains(revoked, `"name":"a"`, `"reason":"revoked","at":"2000-01-01T00:00:10Z"`)
		if revoked.str("holderToken") != held.str("token") || revoked.body["token"] != nil {
			h.t.Errorf("got %s, want the token as holderToken only", revoked.text)
		}
		h.contains(h.want(200, "POST", "/v1/touch", lockOf(held, "a", "")), `"reason":"revoked"`)
		for _, path := range []string{"/v1/get?name=a", "/v1/list"} {
			h.contains(h.want(200, "GET", path, ""), `"reason":"revoked"`)
		}

		time.Sleep(50 * time.Second)
		h.contains(h.want(409, "POST", "/v1/touch", lockOf(held, "a", "")), `"code":"NOT_HELD"`, `"reason":"revoked"`)
		h.want(409, "POST", "/v1/acquire", `{"name": "a"`+textAttempt+`}`)
		time.Sleep(20 * time.Second)
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "attempt": "next"}`)
		if late := h.want(409, "POST", "/v1/touch", lockOf(held, "a", "")); late.error("reason") != "" {
			h.t.Errorf("got %s, want no reason for a lock that has ended", late.text)
		}
	})
}

func TestRevokeReportsUnknownOutcome(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.node.Intercept(func(context.Context, any, func() error) error { return sema.ErrOutcomeUnknown })
		h.want(504, "POST", "/v1/revoke", `{"name": "a", "token": "1"}`)
	})
}

// A retry cannot restart the TTL after the cutoff, so it must not report the lock as held. It must not release the lock
// either, because the first response may have arrived.
func TestRetryAfterCutoffKeepsTheLock(t *testing.T) {
	inBubbles(t, []string{textAttempt, numberedAttempt + `, "retry": true`}, func(h *harness, options string) {
		body := `{"name": "a", "owner": "me", "timeout": "1m", "atMost": "10s"` + options + `}`
		h.want(200, "POST", "/v1/acquire", body)
		time.Sleep(20 * time.Second)
		h.contains(h.want(410, "POST", "/v1/acquire", body), `"reason":"maximum"`, "maximum hold time")
		if !h.holds("me") {
			h.t.Error("the retry released the lock")
		}
	})
}

func TestUnkeyedWaitIsUndoneIfItsRenewalIsCutOff(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		held := h.want(200, "POST", "/v1/acquire", `{"name": "a", "timeout": "1h"}`)
		waiter := h.start(`{"name": "a", "owner": "me", "timeout": "30s", "wait": "1h", "atMost": "100ms"}`)
		time.Sleep(time.Minute)
		renewals := 0
		h.node.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, ok := req.(wire.TouchRequest); ok {
				renewals++
				time.Sleep(time.Second)
			}
			return apply()
		})
		h.want(200, "POST", "/v1/release", lockOf(held, "a", ""))
		r := <-waiter
		if r.status != 410 || r.error("reason") != "maximum" || renewals != 1 || h.holds("me") {
			h.t.Errorf("got %d %s after %d renewals, held = %t; want 410 after one, and a free lock",
				r.status, r.text, renewals, h.holds("me"))
		}
	})
}
