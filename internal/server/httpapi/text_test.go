package httpapi

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
)

// wantInvalid checks that a response briefly rejects a field, and names the limit.
func wantInvalid(t *testing.T, r reply, field, limit string) {
	t.Helper()
	message := r.error("message")
	if r.status != 400 || r.error("field") != field || !strings.Contains(message, limit) || len(message) > 300 {
		t.Errorf("got %d %.400v, want a short error for %s with %q", r.status, r.body, field, limit)
	}
}

func TestUnpairedSurrogatesAreRejected(t *testing.T) {
	h := newHarness(t, Config{})
	texts := []string{
		`\ud800`, `a\uDFFFb`, `\ud800a`, `\ud800\n`, `\ud800\u0041`, `\ud800\ud800`, `\ude00\ud83d`, `\ud83d\ude00\ude00`,
		`\\\ud800`, `\ud83d\\ude00`,
	}
	for _, tt := range []struct{ method, body, field string }{
		{"acquire", `{"name": "%s"}`, "name"},
		{"acquire", `{"name": "a", "owner": "%s"}`, "owner"},
		{"acquire", `{"name": "a", "also": [{"name": "%s"}]}`, "also[0].name"},
		{"acquire", `{"name": "a", "attempt": "%s"}`, "attempt"},
		{"acquire", `{"name": "a", "client": "%s", "attempt": "1", "lowestOpen": 1}`, "client"},
		{"touch", `{"name": "%s", "token": "1"}`, "name"},
		{"release", `{"name": "%s", "token": "1"}`, "name"},
		{"revoke", `{"name": "%s", "token": "1"}`, "name"},
		{"force-release", `{"name": "%s", "token": "1"}`, "name"},
	} {
		for _, text := range texts {
			body := fmt.Sprintf(tt.body, text)
			wantInvalid(t, h.want(400, "POST", "/v1/"+tt.method, body), tt.field, "unpaired surrogate")
			if batchMethods[tt.method] != nil {
				wantInvalid(t, h.batch(callOf(tt.method, body))[0], tt.field, "unpaired surrogate")
			}
		}
	}
	for _, query := range []string{"get?name", "list?prefix", "list?after", "list?search", "history?owner", "watch?prefix"} {
		_, field, _ := strings.Cut(query, "?")
		wantInvalid(t, h.want(400, "GET", "/v1/"+query+"=%ED%A0%80", ""), field, "UTF-8")
	}
	if got := h.node.Requests(); len(got) != 0 {
		t.Errorf("invalid requests reached the node: %+v", got)
	}
}

func TestValidUnicodeIsAccepted(t *testing.T) {
	for text, want := range map[string]string{
		`\ud83d\uDE00`: "😀", "😀": "😀", `\udbff\udfff`: "\U0010ffff", `\ud7ff\ue000`: "\ud7ff\ue000",
		`\ufffd`: "\ufffd", "\ufffd": "\ufffd", `\\ud800`: `\ud800`,
	} {
		h := newHarness(t, Config{})
		r := h.want(200, "POST", "/v1/acquire", fmt.Sprintf(`{"name": "%[1]s", "owner": "%[1]s", "attempt": "%[1]s"}`, text))
		if r.str("name") != want || r.str("owner") != want {
			t.Errorf("%s: got %s, want the name and owner %q", text, r.text, want)
		}
		if r := h.want(200, "GET", "/v1/get?name="+url.QueryEscape(want), ""); r.body["free"] != false {
			t.Errorf("%s: got %s, want a held lock", text, r.text)
		}
	}
}

func TestFreeTextIsLimited(t *testing.T) {
	longest := strings.Repeat("é", 512)
	for field, send := range map[string]func(h *harness, text string) reply{
		"attempt": func(h *harness, text string) reply {
			return h.send(t.Context(), "POST", "/v1/acquire", `{"name": "a", "attempt": "`+text+`"}`)
		},
		"client": func(h *harness, text string) reply {
			return h.send(t.Context(), "POST", "/v1/acquire", `{"name": "a", "client": "`+text+`", "attempt": "1", "lowestOpen": 1}`)
		},
		"search": func(h *harness, text string) reply {
			return h.send(t.Context(), "GET", "/v1/list?search="+url.QueryEscape(text), "")
		},
	} {
		h := newHarness(t, Config{})
		wantInvalid(t, send(h, longest+"x"), field, "at most 1024 bytes")
		if r := send(h, longest); r.status != 200 {
			t.Errorf("the longest %s: got %d %s", field, r.status, r.text)
		}
	}
}

func TestWaitIsLimited(t *testing.T) {
	h := newHarness(t, Config{})
	for _, wait := range []string{"106752d", "P106752D", strings.Repeat("9", 10_000) + "s"} {
		wantInvalid(t, h.want(400, "POST", "/v1/acquire", `{"name": "a", "wait": "`+wait+`"}`), "wait", "less than 292 years")
	}
	h.want(200, "POST", "/v1/acquire", `{"name": "a", "wait": "106751d"}`)
}

func TestErrorsShortenLongValues(t *testing.T) {
	h := newHarness(t, Config{})
	long := strings.Repeat("x", 10_000)
	wantInvalid(t, h.want(400, "GET", "/v1/list?search=a&search="+long, ""), "search", "one value")
	wantInvalid(t, h.want(400, "GET", "/v1/list?search=%ff"+long, ""), "search", "UTF-8")
	wantInvalid(t, h.want(400, "POST", "/v1/acquire?wait="+long, "{}"), "wait", "no query parameters")
	numbered := `{"name": "a", "client": "c", "lowestOpen": 1, "attempt": "` + long + `"}`
	wantInvalid(t, h.want(400, "POST", "/v1/acquire", numbered), "attempt", "number")
}
