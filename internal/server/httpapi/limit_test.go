package httpapi

import (
	"context"
	"strings"
	"testing"

	"github.com/semanode/sema"
)

func TestLimitAppearsInEveryResponse(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		const limit = `"permits":1,"owner":"alice","since":"2000-01-01T00:00:00Z"}`
		h.contains(h.want(200, "GET", "/v1/limits", ""), `{"limits":[]}`)
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "permits": 4}`)
		h.contains(h.want(200, "POST", "/v1/limit", `{"name": "a", "limit": 1, "owner": "alice"}`),
			`{"name":"a","holding":1,"waiting":0,"permitLimit":4}`)
		h.contains(h.want(409, "POST", "/v1/acquire", `{"name": "a", "permits": 4}`), `"limit":{`+limit)
		h.contains(h.want(200, "GET", "/v1/get?name=a", ""), `"permitLimit":4,"limit":{`+limit)
		h.contains(h.want(200, "GET", "/v1/list", ""), `"limit":{`+limit)

		h.want(200, "POST", "/v1/limit", `{"name": "b", "limit": 0}`)
		h.contains(h.want(409, "POST", "/v1/acquire", `{"name": "b"}`), `"waitingFor":"(paused)"`, `"limit":{"permits":0,`)
		h.contains(h.want(200, "GET", "/v1/get?name=b", ""), `"waitingFor":"(paused)"`, `"limit":{"permits":0,`, `"free":false`)
		h.contains(h.want(200, "GET", "/v1/limits?prefix=a", ""), `{"limits":[{"name":"a",`+limit+`]}`)
		h.contains(h.want(200, "GET", "/v1/status", ""), `"limitedNames":1,"pausedNames":1`)
		h.contains(h.want(200, "POST", "/v1/limit", `{"name": "a", "clear": true}`), `"previous":{`+limit)
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "permits": 4}`)
	})
}

func TestInvalidLimitChangesNothing(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		for fields, field := range map[string]string{
			`"name": "a"`:                            "limit",
			`"name": "a", "limit": null`:             "limit",
			`"name": "a", "clear": false`:            "limit",
			`"name": "a", "limit": -1`:               "limit",
			`"name": "a", "limit": 10001`:            "limit",
			`"name": "a", "limit": 1.5`:              "limit",
			`"name": "a", "limit": "2"`:              "limit",
			`"name": "a", "limit": 0, "clear": true`: "limit",
			`"name": "a", "limit": 0, "attempt": ""`: "attempt",
			`"name": "a", "limit": 0, "owner": "\n"`: "owner",
			`"limit": 0`:                             "name",
		} {
			r := h.want(400, "POST", "/v1/limit", "{"+fields+"}")
			if r.error("field") != field || strings.Contains(r.text, "quoted string") {
				h.t.Errorf("%s: got %s, want an error for the field %s", fields, r.text, field)
			}
		}
		h.contains(h.want(200, "GET", "/v1/limits", ""), `{"limits":[]}`)
	})
}

func TestRepeatedLimitCannotUndoLaterChange(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		const pause = `{"name": "a", "limit": 0, "attempt": "incident 12"}`
		h.want(200, "POST", "/v1/limit", pause)
		h.want(200, "POST", "/v1/limit", `{"name": "a", "limit": 5, "attempt": "incident 12"}`)
		h.contains(h.want(200, "POST", "/v1/limit", pause), `"repeated":true`)
		h.contains(h.want(200, "GET", "/v1/limits", ""), `"permits":5`)
	})
}

func TestNodeRetriesLimitWithOneAttempt(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		tries := 0
		h.node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			err := apply()
			if tries++; tries == 1 {
				return &sema.OutcomeUnknownError{Cause: context.DeadlineExceeded}
			}
			return err
		})
		h.contains(h.want(200, "POST", "/v1/limit", `{"name": "a", "limit": 0}`), `"repeated":true`)
	})
}
