package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testkit/fakenode"
)

// harness serves the API on top of a fake node.
type harness struct {
	t       *testing.T
	node    *fakenode.Node
	caller  string // the identity of all requests
	handler http.Handler
}

type fakeBackend struct {
	*fakenode.Node
	NoMemoryLimit
	identity string
}

func (b fakeBackend) Identity() string { return b.identity }

func newHarness(t *testing.T, cfg Config) *harness {
	h := &harness{t: t, node: &fakenode.Node{ReclaimExpired: true}}
	return h.otherNode(cfg)
}

// otherNode returns a harness for another node of the same cluster.
func (h *harness) otherNode(cfg Config) *harness {
	other := *h
	cfg.Backend = func(*http.Request) Backend { return fakeBackend{Node: other.node, identity: other.caller} }
	other.handler = New(cfg)
	return &other
}

// reply is a response with its decoded body.
type reply struct {
	status int
	header http.Header
	text   string
	body   map[string]any
}

func (r reply) str(name string) string {
	text, _ := r.body[name].(string)
	return text
}

// error returns a field of the error.
func (r reply) error(name string) string {
	details, _ := r.body["error"].(map[string]any)
	text, _ := details[name].(string)
	return text
}

// send makes a request with the form Content-Type that "curl -d" uses. The caller disconnects when ctx
// is done.
func (h *harness) send(ctx context.Context, method, path, body string) reply {
	h.t.Helper()
	req := httptest.NewRequestWithContext(ctx, method, "http://127.0.0.1"+path, strings.NewReader(body))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	w := httptest.NewRecorder()
	h.handler.ServeHTTP(w, req)
	r := reply{status: w.Code, header: w.Header(), text: w.Body.String()}
	if err := json.Unmarshal(w.Body.Bytes(), &r.body); err != nil {
		h.t.Errorf("%s %s: %q is not JSON: %v", method, path, r.text, err)
	}
	checkDocumented(h.t, method, req.URL.Path, r.status, r.body)
	return r
}

// want is like send, but checks the status.
func (h *harness) want(status int, method, path, body string) reply {
	h.t.Helper()
	r := h.send(h.t.Context(), method, path, body)
	if r.status != status {
		h.t.Errorf("%s %s %s: got %d %s, want %d", method, path, body, r.status, r.text, status)
	}
	return r
}
