package httpapi

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
)

// HEAD returns the status and content type of GET. It also completes, even for the watch: the requests share one
// connection, so a handler that kept running would block the next one.
func TestHEAD(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(newHarness(t, Config{}).handler)
	defer server.Close()
	client := server.Client()
	client.Timeout = 30 * time.Second
	for _, tc := range []struct {
		path        string
		status      int
		contentType string
	}{
		{"/v1/watch", 200, "text/event-stream"},
		{"/v1/watch?prefx=a", 400, "application/json"},
		{"/v1/get?name=a", 200, "application/json"},
		{"/v1/list", 200, "application/json"},
		{"/v1/openapi.json", 200, "application/json"},
		{"/v1/acquire", 405, "application/json"},
	} {
		resp, err := client.Head(server.URL + tc.path)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if got := resp.Header.Get("Content-Type"); resp.StatusCode != tc.status || got != tc.contentType {
			t.Errorf("HEAD %s: got %d %s, want %d %s", tc.path, resp.StatusCode, got, tc.status, tc.contentType)
		}
	}
}

func TestOnly401HasAChallenge(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]string{sema.ErrUnauthenticated: `Bearer realm="sema"`, sema.ErrDenied: ""} {
		w := httptest.NewRecorder()
		errorResponse(err).write(w, httptest.NewRequest(http.MethodGet, "/", nil))
		if got := w.Header().Get("WWW-Authenticate"); got != want {
			t.Errorf("%v: WWW-Authenticate is %q, want %q", err, got, want)
		}
	}
}

func TestTruncatedBodyIsRejected(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequest(http.MethodPost, "http://localhost/", io.MultiReader(strings.NewReader("{}")))
	r.ContentLength = 3
	w := httptest.NewRecorder()
	newGuard(nil, nil, new(api).admit, echo).ServeHTTP(w, r)
	if w.Code != http.StatusBadRequest {
		t.Errorf("got %d %s, want 400", w.Code, w.Body)
	}
}

func TestValidHostPattern(t *testing.T) {
	t.Parallel()
	for pattern, want := range map[string]bool{
		"locks.example.com": true, "Locks.example.com.:8080": true, "*.sema.svc": true, "my_host.lan": true, "[::1]:80": true,
		"": false, "*": false, "*.": false, ".example.com": false, "a.*.com": false, "*example.com": false,
		"http://example.com": false, "example.com/": false, "a.com b.com": false,
	} {
		if got := ValidHostPattern(pattern); got != want {
			t.Errorf("ValidHostPattern(%q) = %t, want %t", pattern, got, want)
		}
	}
}
