package webui

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

func get(t *testing.T, path, etag string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest("GET", path, nil)
	r.Header.Set("If-None-Match", etag)
	w := httptest.NewRecorder()
	Handler().ServeHTTP(w, r)
	return w
}

// Every referenced file is served, with an ETag and a strict Content Security Policy.
func TestFiles(t *testing.T) {
	named := regexp.MustCompile(`(?:src|href)="([^"?]+)"|from '\./([^']+)'`)
	todo := []string{"/"}
	seen := map[string]bool{}
	for len(todo) > 0 {
		path := todo[0]
		if todo = todo[1:]; seen[path] {
			continue
		}
		seen[path] = true
		w := get(t, path, "")
		if w.Code != http.StatusOK || w.Header().Get("Content-Type") == "" {
			t.Errorf("%s: %d, type %q", path, w.Code, w.Header().Get("Content-Type"))
		}
		if policy := w.Header().Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s: policy %q", path, policy)
		}
		if again := get(t, path, w.Header().Get("ETag")); again.Code != http.StatusNotModified {
			t.Errorf("%s is sent again: %d", path, again.Code)
		}
		for _, m := range named.FindAllStringSubmatch(w.Body.String(), -1) {
			if m[1] != "" {
				todo = append(todo, "/"+m[1])
			} else {
				todo = append(todo, "/page/"+m[2])
			}
		}
	}
	if len(seen) < 5 {
		t.Errorf("found only %v", seen)
	}
	for _, path := range []string{"/page/", "/page/nothing.js", "/page/../page.go"} {
		if w := get(t, path, ""); w.Code != http.StatusNotFound {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
}
