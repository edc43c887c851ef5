package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
)

func TestMultiLockHasOneTokenAndLease(t *testing.T) {
	inBubbles(t, []string{"", textAttempt, numberedAttempt}, func(h *harness, options string) {
		h.want(200, "POST", "/v1/acquire", `{"name": "pool", "permits": 8}`)
		h.failNext(true, sema.ErrOutcomeUnknown)
		held := h.want(200, "POST", "/v1/acquire", `{"name": "a"`+options+`,
			"also": [{"name": "pool", "permits": 8, "weight": 2}, {"name": "c", "shared": true}]}`)
		h.contains(held, `"token":"2"`, `"also":[{"name":"pool","permits":8,"weight":2,"slots":[1,2],"fence":"2,1"},{"name":"c","shared":true,`)
		h.contains(h.want(200, "GET", "/v1/get?name=c", ""), `"also":[{"name":"a",`, `{"name":"pool","permits":8,"weight":2}]`)
		h.contains(h.want(200, "POST", "/v1/touch", lockOf(held, "c", "")), `"name":"c"`, `{"name":"a","slots":[0],"fence":"2"}`)
		h.want(200, "POST", "/v1/revoke", lockOf(held, "pool", ""))
		h.want(409, "POST", "/v1/touch", lockOf(held, "a", ""))
		h.want(200, "POST", "/v1/release", lockOf(held, "c", ""))
		h.contains(h.want(200, "GET", "/v1/get?name=a", ""), `"free":true`)
	})
}

func TestMultiLockRefusalDescribesTheBlockingName(t *testing.T) {
	const wait = `, "wait": "1s"`
	options := []string{"", textAttempt, numberedAttempt, wait, wait + textAttempt, wait + numberedAttempt}
	inBubbles(t, options, func(h *harness, options string) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "owner": "reader", "shared": true}`)
		h.want(200, "POST", "/v1/acquire", `{"name": "b", "owner": "blocker"}`)
		r := h.want(409, "POST", "/v1/acquire", `{"name": "a", "owner": "me", "shared": true, "also": [{"name": "b"}]`+options+`}`)
		h.contains(r, `"name":"b","holder":"blocker"`)
		got := h.want(200, "GET", "/v1/get?name=a", "")
		if staysQueued := options == wait+numberedAttempt; h.holds("me") || (got.body["reserved"] != nil) != staysQueued {
			h.t.Errorf("got %s, want reserved = %t and no grant", got.text, staysQueued)
		}
	})
}

func TestKeyCannotBeReusedWithOtherNames(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "also": [{"name": "b"}]`+textAttempt+`}`)
		h.want(200, "POST", "/v1/acquire", `{"name": "a", "also": [{"name": "b", "permits": 1}]`+textAttempt+`}`)
		for _, also := range []string{`[{"name": "c"}]`, `[{"name": "b"}, {"name": "c"}]`, `[]`} {
			h.contains(h.want(400, "POST", "/v1/acquire", `{"name": "a", "also": `+also+textAttempt+`}`), `"field":"attempt"`)
		}
	})
}

// firstEvents returns what a watch sends before it blocks.
func (h *harness) firstEvents() reply {
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Second)
	defer cancel()
	w := httptest.NewRecorder()
	h.handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1/v1/watch", nil))
	for line := range strings.Lines(w.Body.String()) {
		var event any
		if data, ok := strings.CutPrefix(line, "data: "); ok && json.Unmarshal([]byte(data), &event) == nil {
			checkDocumented(h.t, http.MethodGet, "/v1/watch", w.Code, event)
		}
	}
	return reply{status: w.Code, text: w.Body.String()}
}

func TestReservationsAreReported(t *testing.T) {
	inBubbles(t, []string{"", textAttempt, numberedAttempt}, func(h *harness, options string) {
		held := h.want(200, "POST", "/v1/acquire", `{"name": "b", "timeout": "1h"}`)
		waiter := h.start(`{"name": "a", "owner": "me", "permits": 3, "weight": 2, "also": [{"name": "b"}], "wait": "1h"` + options + `}`)
		const reserved = `{"name":"a","holders":[],"holding":0,"waiting":0,"reservations":[` +
			`{"owner":"me","since":"2000-01-01T00:00:00Z","waitingFor":"b","permits":3,"weight":2}],"reserved":1`
		h.contains(h.want(200, "GET", "/v1/get?name=a", ""), reserved+`,"free":false}`)
		const queued = `"names":2,"also":[{"name":"a","permits":3,"weight":2}]`
		h.contains(h.want(200, "GET", "/v1/list?line=1", ""), reserved, queued)
		h.contains(h.firstEvents(), reserved, queued)
		h.contains(h.want(409, "POST", "/v1/acquire", `{"name": "a"}`), `"holder":"me"`, `"waitingFor":"b"`)

		time.Sleep(time.Minute) // long enough for the node to renew the grant
		h.want(200, "POST", "/v1/release", lockOf(held, "b", ""))
		h.contains(<-waiter, `"status":"ACQUIRED","name":"a"`, `"also":[{"name":"b","slots":[0],`)
	})
}

// The largest valid acquire fits in a request, even if its client escapes every character of the names.
func TestLargestMultiLockFitsInARequest(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		escaped := func(i, length int) string { return strings.Repeat(fmt.Sprintf(`\u%04x`, 'A'+i), length) }
		var parts []string
		for i := range sema.MaxParts {
			parts = append(parts, `"name": "`+escaped(i, sema.MaxPartsBytes/sema.MaxParts)+`", "permits": 10000, "weight": 300, "shared": false`)
		}
		r := h.want(200, "POST", "/v1/acquire", `{`+parts[0]+`, "owner": "`+escaped(0, sema.MaxOwnerBytes)+`", "timeout": "167h59m59s", `+
			`"wait": "167h59m59s", "atLeast": "167h59m59s", "atMost": "167h59m59s", "attempt": "0c6e1a6e-4a7e-4a39-8f9e-6a6f0f7c1d52", `+
			`"also": [{`+strings.Join(parts[1:], "}, {")+`}]}`)
		if also, _ := r.body["also"].([]any); len(also) != sema.MaxParts-1 {
			h.t.Errorf("got %d other names, want %d", len(also), sema.MaxParts-1)
		}
	})
}

func TestInvalidOptionsNameTheField(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	list := func(n, length int) string {
		var items []string
		for i := range n {
			items = append(items, fmt.Sprintf(`{"name": "%0*d"}`, length, i))
		}
		return `"also": [` + strings.Join(items, ",") + `]`
	}
	for _, tt := range []struct{ route, fields, field, message string }{
		{"acquire", `"also": "b"`, "also", "an array of objects"},
		{"acquire", `"also": {"name": "b"}`, "also", "an array of objects"},
		{"acquire", `"also": ["b"]`, "also[0]", "an object"},
		{"acquire", `"also": [{"name": "b"}, null]`, "also[1].name", "1 to 512 bytes"},
		{"acquire", `"also": [{}]`, "also[0].name", "1 to 512 bytes"},
		{"acquire", `"also": [{"name": "b", "permit": 2}]`, "also[0].permit", "permits (closest match)"},
		{"acquire", `"also": [{"name": "b", "timeout": "1m"}]`, "also[0].timeout", "one of name, permits, weight, shared"},
		{"acquire", `"also": [{"name": "b", "name": "c"}]`, "also[0].name", "given twice"},
		{"acquire", `"also": [{"name": "b", "permits": "2"}]`, "also[0].permits", "an integer"},
		{"acquire", `"also": [{"name": "b"}, {"name": "c", "weight": 2}]`, "also[1].weight", "permit limit of 1"},
		{"acquire", `"also": [{"name": "b", "permits": 1, "shared": true}]`, "also[0].permits", "shared lock"},
		{"acquire", `"also": [{"name": "a"}]`, "also", "each name only once"},
		{"acquire", `"also": [{"name": "b"}, {"name": "b"}]`, "also", "each name only once"},
		{"acquire", list(32, 2), "also", "at most 32 names"},
		{"acquire", list(4, 512), "also", "at most 2048 bytes"},
		{"acquire", `"atMost": "-1s"`, "atMost", "168h"},
		{"revoke", `"grace": "1s"`, "token", "the lock to revoke"},
		{"revoke", `"token": "1", "grace": "169h"`, "grace", "168h"},
	} {
		r := h.want(400, "POST", "/v1/"+tt.route, `{"name": "a", `+tt.fields+`}`)
		if r.error("field") != tt.field || !strings.Contains(r.error("message"), tt.message) {
			t.Errorf("%.80s: got %s, want field %q and %q", tt.fields, r.text, tt.field, tt.message)
		}
	}
	if got := h.node.Requests(); len(got) > 0 {
		t.Errorf("invalid requests reached the node: %v", got)
	}
}

func TestRenewalReportsModeOfItsName(t *testing.T) {
	inBubble(t, Config{}, func(h *harness) {
		held := h.want(200, "POST", "/v1/acquire", `{"name": "mutex",
			"also": [{"name": "pool", "permits": 8, "weight": 2}, {"name": "catalog", "shared": true}]}`)
		for name, want := range map[string]string{
			"mutex":   `Z","permits":1,"weight":1,"slots"`,
			"pool":    `Z","permits":8,"weight":2,"slots"`,
			"catalog": `Z","weight":1,"shared":true,"fence"`,
		} {
			h.contains(h.want(200, "POST", "/v1/touch", lockOf(held, name, "")), want)
		}
	})
}
