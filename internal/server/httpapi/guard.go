package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/lib/telemetry/ratelimit"
)

const (
	bodyTime = 10 * time.Second // for receiving a request body
	pageTime = time.Minute      // for sending a file of the web UI
)

// maxRequestBytes limits the size of a request body. It fits the longest reasonable name, owner and attempt, even if
// every character is escaped.
const maxRequestBytes = 16 << 10

// uiHeader marks the requests of the web UI. See [guard.checkOrigin].
const uiHeader = "Sema-Ui"

// Header values that all responses share. They must not be modified in place.
var (
	noStore    = []string{"no-store"}
	noContent  = []string{"default-src 'none'; frame-ancestors 'none'"}
	sameOrigin = []string{"same-origin"}
	noReferrer = []string{"no-referrer"}
	noSniff    = []string{"nosniff"}
)

var (
	errUnknownHost = &requestError{http.StatusMisdirectedRequest, "INVALID",
		"host name not allowed without TLS (DNS rebinding protection): use an IP address, or add the name to the node's --allowed-hosts (Config.AllowedHosts)"}
	errCrossOrigin   = &requestError{http.StatusForbidden, "DENIED", "cross-origin requests are not allowed"}
	errUnknownOrigin = &requestError{http.StatusForbidden, "DENIED",
		"the web UI is served under a host name that is not allowed (DNS rebinding protection): add the name to the node's --allowed-hosts (Config.AllowedHosts)"}
)

// bodyHandler serves a request whose body has already been read.
type bodyHandler func(w http.ResponseWriter, r *http.Request, body []byte)

// admitFunc runs before a request's body is read. It returns the body's size limit, or an error to reject the request.
type admitFunc func(http.ResponseWriter, *http.Request) (maxBytes int64, err error)

// guard prevents web sites from reaching a node through a visitor's browser, by cross-origin requests or by DNS
// rebinding. It also reads the request body, within limits on its size and duration.
type guard struct {
	admit admitFunc
	next  bodyHandler
	hosts allowedHosts
	log   *ratelimit.Logger
}

func newGuard(hosts []string, logger hclog.Logger, admit admitFunc, next bodyHandler) *guard {
	return &guard{admit: admit, next: next, hosts: newAllowedHosts(hosts), log: ratelimit.NewLogger(logger)}
}

func (g *guard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h["Cache-Control"] = noStore
	h["Content-Security-Policy"] = noContent
	h["Cross-Origin-Resource-Policy"] = sameOrigin
	h["Referrer-Policy"] = noReferrer
	h["X-Content-Type-Options"] = noSniff
	conn := http.NewResponseController(w)
	if r.ContentLength != 0 {
		// A rejected request needs the deadline too, because the server discards its body. The server clears the
		// deadline at the end of the body, so it does not limit how long a request may wait.
		_ = conn.SetReadDeadline(time.Now().Add(bodyTime)) // fails only in tests without a connection
	}
	if err := g.check(r); err != nil {
		g.log.Warn("rejected HTTP request", "from", r.RemoteAddr, "host", r.Host, "origin", r.Header.Get("Origin"), "reason", err.message)
		if r.ContentLength != 0 {
			h.Set("Connection", "close") // otherwise the server waits for the body before it responds
		}
		errorResponse(err).write(w, r)
		return
	}
	maxBytes, err := g.admit(w, r)
	if err != nil {
		errorResponse(err).write(w, r) // the server discards the body
		return
	}
	body, err := readBody(w, r, maxBytes)
	if err != nil {
		h.Set("Connection", "close") // the rest of the body would be parsed as the next request
		errorResponse(bodyError(err)).write(w, r)
		return
	}
	if !strings.HasPrefix(r.URL.Path, "/v1/") { // API routes set the deadline when their response is ready
		_ = conn.SetWriteDeadline(time.Now().Add(pageTime))
	}
	g.next(w, r, body)
}

// check returns an error if a foreign web site may have caused the request. With TLS, the certificate already
// restricts the host name.
func (g *guard) check(r *http.Request) *requestError {
	if r.TLS == nil && !g.hosts.contains(r.Host) {
		return errUnknownHost
	}
	return g.checkOrigin(r)
}

// checkOrigin rejects cross-origin requests. It follows [http.CrossOriginProtection], but also covers GET, because
// reads are as expensive as writes. Only following a link to the web UI is exempt.
//
// Over plain HTTP, browsers send Origin but not Sec-Fetch-Site, and a proxy may have replaced the Host header that
// Origin should match. Such a request is accepted on two conditions. It must have uiHeader, which a browser sends to
// another origin only after a CORS preflight that the node never approves. And its Origin must be an allowed host,
// because the proxy has hidden the Host that would reveal DNS rebinding.
func (g *guard) checkOrigin(r *http.Request) *requestError {
	if r.Method == http.MethodGet && r.URL.Path == "/" &&
		header(r, "Sec-Fetch-Mode") == "navigate" && header(r, "Sec-Fetch-Dest") == "document" {
		return nil
	}
	switch header(r, "Sec-Fetch-Site") {
	case "":
	case "same-origin", "none":
		return nil
	default:
		return errCrossOrigin
	}
	text := header(r, "Origin")
	if text == "" {
		return nil
	}
	switch origin, err := url.Parse(text); {
	case err != nil || origin.Host == "": // includes "null", the origin of files and sandboxed frames
		return errCrossOrigin
	case origin.Host == r.Host:
		return nil
	case r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/page/"):
		return nil // browsers load the UI's scripts with Origin but without uiHeader; the files are public
	case header(r, uiHeader) == "":
		return errCrossOrigin
	case !g.hosts.contains(origin.Host):
		return errUnknownOrigin
	}
	return nil
}

// header is r.Header.Get for a name that is already in canonical form.
func header(r *http.Request, name string) string {
	if values := r.Header[name]; len(values) > 0 {
		return values[0]
	}
	return ""
}

// readBody reads the whole request body. The server detects a disconnect only after the body has been read.
func readBody(w http.ResponseWriter, r *http.Request, maxBytes int64) ([]byte, error) {
	switch {
	case r.ContentLength == 0:
		return nil, nil
	case r.ContentLength > maxBytes: // a client that waits for "100 Continue" never has to send it
		return nil, &http.MaxBytesError{Limit: maxBytes}
	case r.ContentLength < 0, r.ContentLength > maxRequestBytes: // a header alone must not allocate much
		return io.ReadAll(http.MaxBytesReader(w, r.Body, maxBytes))
	}
	// The spare byte makes the read continue until the body reports io.EOF.
	body := make([]byte, r.ContentLength+1)
	n, err := io.ReadFull(r.Body, body)
	if int64(n) == r.ContentLength {
		return body[:n], nil
	}
	return nil, cmp.Or(err, errors.New("it is longer than its Content-Length"))
}

// bodyError converts an error from readBody to the error for the client.
func bodyError(err error) *requestError {
	var large *http.MaxBytesError
	var network net.Error
	switch {
	case errors.As(err, &large):
		return &requestError{http.StatusRequestEntityTooLarge, "INVALID",
			fmt.Sprintf("the request body is larger than %d bytes", large.Limit)}
	case errors.As(err, &network) && network.Timeout():
		return &requestError{http.StatusRequestTimeout, "INVALID", "the request body was not received within " + bodyTime.String()}
	}
	return &requestError{http.StatusBadRequest, "INVALID", "cannot read the request body: " + err.Error()}
}
