// Package webui serves the web UI. The UI consists of plain HTML, CSS and JavaScript modules that need no build step and
// call the routes of package httpapi.
package webui

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"net/http"
	"path"
	"time"
)

//go:embed static
var files embed.FS

// policy is the Content Security Policy. It allows only the UI's own files and forbids framing. It also
// disables the DOM APIs that parse strings as HTML, so that no text can become a script.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Handler returns a handler that serves the web UI at / and its assets under /page/.
func Handler() http.Handler {
	served := map[string]file{}
	entries, err := files.ReadDir("static")
	if err != nil {
		panic(err) // the directory is embedded
	}
	for _, e := range entries {
		content, err := files.ReadFile("static/" + e.Name())
		if err != nil {
			panic(err)
		}
		sum := sha256.Sum256(content)
		served["/page/"+e.Name()] = file{content, contentTypes[path.Ext(e.Name())],
			`"` + base64.RawURLEncoding.EncodeToString(sum[:12]) + `"`}
	}
	served["/"] = served["/page/index.html"]
	delete(served, "/page/index.html") // its links are relative to /
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/page/period" {
			servePeriod(w, r, time.Now())
			return
		}
		f, ok := served[r.URL.Path]
		if !ok {
			http.NotFound(w, r)
			return
		}
		f.serve(w, r)
	})
}

type file struct {
	content     []byte
	contentType string
	etag        string
}

func (f file) serve(w http.ResponseWriter, r *http.Request) {
	for name, value := range map[string]string{
		"Content-Type":                 f.contentType,
		"Content-Security-Policy":      policy,
		"X-Content-Type-Options":       "nosniff",
		"Referrer-Policy":              "no-referrer",
		"Cross-Origin-Opener-Policy":   "same-origin",
		"Cross-Origin-Resource-Policy": "same-origin",
		"Cache-Control":                "no-cache", // always revalidate, so that all files come from one version
		"ETag":                         f.etag,
	} {
		w.Header().Set(name, value)
	}
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.content))
}

// contentTypes replaces package mime, whose results depend on the machine's configuration.
var contentTypes = map[string]string{
	".css":  "text/css; charset=utf-8",
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}
