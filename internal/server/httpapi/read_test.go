package httpapi

import (
	"context"
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
)

// lockWithoutTTL reports every name as held without a TTL.
type lockWithoutTTL struct{ fakeBackend }

func (lockWithoutTTL) Get(_ context.Context, req sema.GetRequest) (sema.GetResult, error) {
	left := time.Duration(math.MaxInt64)
	return sema.GetResult{Info: sema.Info{Name: req.Name, Owner: "ann", Token: 1, CreatedAt: time.Unix(1, 0)}, ExpiresIn: &left}, nil
}

func TestGetMarksLockWithoutTTL(t *testing.T) {
	t.Parallel()
	h := &harness{t: t, handler: New(Config{Backend: func(*http.Request) Backend { return lockWithoutTTL{fakeBackend{}} }})}
	got := h.want(200, "GET", "/v1/get?name=a", "")
	if !strings.Contains(got.text, `"neverExpires":true`) || strings.Contains(got.text, `"expires`) || got.body["free"] != false {
		t.Errorf("got %s", got.text)
	}
}

func TestReadsAreNeverStale(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.want(200, "POST", "/v1/acquire", `{"name": "a"}`)
	for _, path := range []string{"/v1/get?name=a", "/v1/list", "/v1/list?search=a"} {
		before := len(h.node.Requests())
		h.want(200, "GET", path, "")
		req := h.node.Requests()[before]
		get, _ := req.(sema.GetRequest)
		if list, _ := req.(sema.ListRequest); get.Stale || list.Stale {
			t.Errorf("%s read the node's local state", path)
		}
	}
}
