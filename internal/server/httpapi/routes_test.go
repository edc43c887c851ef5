package httpapi

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

func TestLockLifecycle(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	if free := h.want(200, "GET", "/v1/get?name=nightly", ""); free.text != `{"name":"nightly","holders":[],"holding":0,"waiting":0,"free":true}`+"\n" {
		t.Errorf("free: %s", free.text)
	}
	mine := h.want(200, "POST", "/v1/acquire", `{"name": "nightly", "owner": "me", "timeout": "1m"}`)
	token := mine.str("token")
	if mine.str("status") != "ACQUIRED" || token == "" || mine.str("fence") != token || mine.str("timeout") != "1m0s" || mine.str("expiresAt") == "" {
		t.Errorf("mine: %s", mine.text)
	}
	refused := h.want(409, "POST", "/v1/acquire", `{"name": "nightly", "owner": "you"}`)
	if refused.str("status") != "OWNED_BY_SOMEONE_ELSE" || refused.str("holder") != "me" || refused.str("holderToken") != token || strings.Contains(refused.text, `"token"`) {
		t.Errorf("refused: %s", refused.text)
	}
	h.want(200, "POST", "/v1/touch", fmt.Sprintf(`{"name": "nightly", "token": %q}`, token))
	h.want(409, "POST", "/v1/touch", `{"name": "nightly", "token": "1000"}`)
	held := h.want(200, "GET", "/v1/get?name=nightly", "")
	if !strings.Contains(held.text, `"holders":[{"owner":"me","holderToken":"`+token+`"`) || strings.Contains(held.text, `"token"`) {
		t.Errorf("held: %s", held.text)
	}
	h.want(200, "POST", "/v1/release", `{"name": "nightly", "token": `+token+`}`)
	if again := h.want(409, "POST", "/v1/release", `{"name": "nightly", "token": `+token+`}`); again.error("code") != "NOT_HELD" {
		t.Errorf("released again: %s", again.text)
	}
}

// A client that searches a response for "token" must not mistake a rejection for a grant, whatever the
// holder's name is.
func TestRefusalHasNoToken(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.want(200, "POST", "/v1/acquire", `{"name": "token", "owner": "token"}`)
	for _, r := range []reply{
		h.want(409, "POST", "/v1/acquire", `{"name": "token"}`),
		h.want(400, "POST", "/v1/acquire", `{"name": "token", "token": "1"}`),
	} {
		if strings.Contains(r.text, `"token"`) || r.str("holder")+r.error("field") != "token" {
			t.Errorf("refused: %s", r.text)
		}
	}
}

func TestForceRelease(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	token := h.want(200, "POST", "/v1/acquire", `{"name": "a", "owner": "dead"}`).str("token")
	body := fmt.Sprintf(`{"name": "a", "token": %q}`, token)
	if ended := h.want(200, "POST", "/v1/force-release", body); ended.str("owner") != "dead" || ended.str("holderToken") != token || ended.str("status") != "FORCED_RELEASED" {
		t.Errorf("ended: %s", ended.text)
	}
	h.want(404, "POST", "/v1/force-release", body)
}

func TestListIsPaginated(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	const all = sema.MaxPageSize + 50
	for i := range all {
		h.want(200, "POST", "/v1/acquire", fmt.Sprintf(`{"name": "job/%03d"}`, i))
	}
	h.want(200, "POST", "/v1/acquire", `{"name": "other"}`)
	found := 0
	after := ""
	for pages := 1; ; pages++ {
		page := h.want(200, "GET", "/v1/list?prefix=job/"+after, "")
		found += len(page.body["semaphores"].([]any))
		if page.str("next") == "" {
			if pages != 2 || found != all {
				t.Errorf("%d semaphores in %d pages, want %d in 2", found, pages, all)
			}
			return
		}
		after = "&after=" + page.str("next")
	}
}

// Invalid requests are rejected with a specific error. Ignoring a misspelled field could give a lock a
// different TTL than its holder assumes.
func TestInvalidRequestsNameTheField(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	for _, tt := range []struct {
		method, path, body   string
		status               int
		code, field, message string
	}{
		{"POST", "/v1/acquire", `{"name": "a", "timout": "1m"}`, 400, "INVALID", "timout", "timeout (closest match)"},
		{"POST", "/v1/acquire", `{"name": "a", "timeout": 60}`, 400, "INVALID", "timeout", `30s`},
		{"POST", "/v1/acquire", `{"name": "a", "timeout": "1ms"}`, 400, "INVALID", "timeout", "100ms"},
		{"POST", "/v1/acquire", `{"name": "a", "timeout": "0s"}`, 400, "INVALID", "timeout", "100ms"},
		{"POST", "/v1/acquire", `{"name": "a", "wait": "-1s"}`, 400, "INVALID", "wait", "0s"},
		{"POST", "/v1/acquire", `{"name": "a", "atLeast": "-1s"}`, 400, "INVALID", "atLeast", "0s"},
		{"POST", "/v1/acquire", `{"name": "a", "weight": 2}`, 400, "INVALID", "weight", "permit limit"},
		{"POST", "/v1/acquire", `{"name": "a", "permits": "many"}`, 400, "INVALID", "permits", "an integer"},
		{"POST", "/v1/acquire", `{"name": "a", "shared": 1}`, 400, "INVALID", "shared", "true"},
		{"POST", "/v1/acquire", `{"name": "a", "attempt": ""}`, 400, "INVALID", "attempt", "unique"},
		{"POST", "/v1/acquire", `{"name": "a", "attempt": "\ud800"}`, 400, "INVALID", "attempt", "UTF-8"},
		{"POST", "/v1/acquire", `{"name": "a", "name": "b"}`, 400, "INVALID", "name", "one value"},
		{"POST", "/v1/acquire", `{}`, 400, "INVALID", "name", "1 to 512"},
		{"POST", "/v1/acquire", ``, 400, "INVALID", "", "JSON"},
		{"POST", "/v1/acquire", `name=a`, 400, "INVALID", "", `{"name": "nightly"}`},
		{"POST", "/v1/acquire", `{"name": "a"`, 400, "INVALID", "", "JSON"},
		{"POST", "/v1/acquire", `{"name": "a"} {}`, 400, "INVALID", "", "after top-level value"},
		{"POST", "/v1/acquire", "{\"name\": \"\xff\"}", 400, "INVALID", "", "UTF-8"},
		{"POST", "/v1/acquire?name=a", `{"name": "a"}`, 400, "INVALID", "name", "body"},
		{"POST", "/v1/acquire", `{"name": "` + strings.Repeat("a", 20_000) + `"}`, 413, "INVALID", "", "16384"},
		{"POST", "/v1/release", `{"name": "a"}`, 400, "INVALID", "token", "acquire"},
		{"POST", "/v1/release", `{"name": "a", "token": 9007199254740993}`, 400, "INVALID", "token", "quoted"},
		{"POST", "/v1/release", `{"name": "a", "token": "x"}`, 400, "INVALID", "token", "quoted"},
		{"GET", "/v1/get", ``, 400, "INVALID", "name", "1 to 512"},
		{"GET", "/v1/get?nam=a", ``, 400, "INVALID", "nam", "name (closest match)"},
		{"GET", "/v1/get?name=a&name=b", ``, 400, "INVALID", "name", "one value"},
		{"GET", "/v1/get?name=a&line=x", ``, 400, "INVALID", "line", "an integer"},
		{"GET", "/v1/get?name=a&line=1001", ``, 400, "INVALID", "line", "1000"},
		{"GET", "/v1/get?name=%ff", ``, 400, "INVALID", "name", "UTF-8"},
		{"GET", "/v1/get?name=%zz", ``, 400, "INVALID", "", "query"},
		{"GET", "/v1/list?after=%01", ``, 400, "INVALID", "after", "UTF-8"},
		{"GET", "/v1/status?x=1", ``, 400, "INVALID", "x", "none"},
		{"GET", "/v1/acquire", ``, 405, "METHOD_NOT_ALLOWED", "", "POST"},
		{"POST", "/v1/aquire", `{}`, 404, "NO_SUCH_PATH", "", "/v1/acquire"},
		{"GET", "/", ``, 404, "NO_SUCH_PATH", "", "/v1/openapi.json"},
		{"GET", "/", ``, 404, "NO_SUCH_PATH", "", "semanode ui"},
	} {
		r := h.want(tt.status, tt.method, tt.path, tt.body)
		if r.error("code") != tt.code || r.error("field") != tt.field || !strings.Contains(r.error("message"), tt.message) {
			t.Errorf("%s %s %.60s: %s\nwant code %s, field %q, and %q in the message", tt.method, tt.path, tt.body, r.text, tt.code, tt.field, tt.message)
		}
	}
	if allow := h.want(http.StatusMethodNotAllowed, "DELETE", "/v1/get", "").header.Get("Allow"); allow != "GET, HEAD" {
		t.Errorf("Allow: %q", allow)
	}
	if got := h.node.Requests(); len(got) != 0 {
		t.Errorf("invalid requests reached the node: %+v", got)
	}
}

func TestGetAndListReportExpiryAndPermits(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.want(200, "POST", "/v1/acquire", `{"name": "pool", "timeout": "1h", "permits": 4, "weight": 2}`)
	h.want(200, "POST", "/v1/acquire", `{"name": "pool", "timeout": "3h", "permits": 5}`)
	for expired, wantFree := range []string{`"free":false,"expiresIn":"`, `"free":false,"expiresIn":"`, `"free":true,"expiresIn":"0s"`} {
		get := h.want(200, "GET", "/v1/get?name=pool", "").text
		list := h.want(200, "GET", "/v1/list", "").text
		for _, text := range []string{get, list} {
			if strings.Count(text, `"expired":true`) != expired || !strings.Contains(text, `"permitsInUse":3,"permitLimit":4`) {
				t.Errorf("want %d expired holders and 3 of 4 permits: %s", expired, text)
			}
		}
		if !strings.Contains(get, wantFree) {
			t.Errorf("with %d expired holders, want %s: %s", expired, wantFree, get)
		}
		h.node.Advance(2 * time.Hour)
	}
}

func TestListOfHeavyLocksIsPaged(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	h := newHarness(t, Config{})
	const locks = 23
	for i := range locks {
		h.want(200, "POST", "/v1/acquire", fmt.Sprintf(`{"name": "%d", "timeout": "1h", "permits": 10000, "weight": 10000}`, i))
	}
	listed := 0
	for after, more := "", true; more; more = after != "" {
		page := h.want(200, "GET", "/v1/list?after="+after, "")
		if len(page.text) > 1<<20 {
			t.Errorf("a page has %d bytes", len(page.text))
		}
		listed += strings.Count(page.text, `"holding":1`)
		after = page.str("next")
	}
	if listed != locks {
		t.Errorf("listed %d of %d locks", listed, locks)
	}
}
