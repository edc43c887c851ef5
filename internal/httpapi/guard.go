package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/ratelimit"
)

const (
	bodyTime = 10 * time.Second // for sending a whole body
	pageTime = time.Minute      // for taking a whole file of the page
)

// guard keeps web sites from using the browsers of people who can reach this address. Such a page can send requests
// here, or have a name of its own lead here and then read the answers. It also bounds the size of bodies, and the time
// that they take.
type guard struct {
	next    http.Handler
	names   []string // hosts that requests without TLS may name, in lower case
	origins *http.CrossOriginProtection
	log     *ratelimit.Logger
}

func newGuard(names []string, logger hclog.Logger, next http.Handler) *guard {
	g := &guard{next: next, names: []string{"localhost"}, origins: http.NewCrossOriginProtection(), log: ratelimit.NewLogger(logger)}
	for _, name := range names {
		g.names = append(g.names, normalHost(name))
	}
	return g
}

// ServeHTTP implements [http.Handler].
func (g *guard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	conn := http.NewResponseController(w)
	if r.ContentLength != 0 { // set even if the request is refused, because the server reads the rest of the body
		_ = conn.SetReadDeadline(time.Now().Add(bodyTime)) // only tests have no connection
	}
	switch {
	case r.TLS == nil && !g.knows(r.Host):
		g.refuse(w, r, http.StatusMisdirectedRequest, "INVALID", "host name not allowed without TLS (DNS rebinding protection): use an IP address, localhost or the node's advertised client address")
		return
	case g.crossOrigin(r):
		g.refuse(w, r, http.StatusForbidden, "DENIED", "cross-origin requests are not allowed")
		return
	}
	if r.ContentLength != 0 {
		body, err := readBody(w, r)
		if err != nil {
			w.Header().Set("Connection", "close") // what is left of the body would be taken for the next request
			errorAnswer(bodyFault(err)).write(w, r)
			return
		}
		_ = conn.SetReadDeadline(time.Time{})        // from now on the server reads only to notice that the client hangs up
		r.Body = io.NopCloser(bytes.NewReader(body)) // the server closes the original
	}
	if !strings.HasPrefix(r.URL.Path, "/v1/") { // routes begin to count when they have their answer
		_ = conn.SetWriteDeadline(time.Now().Add(pageTime))
	}
	g.next.ServeHTTP(w, r)
}

// knows reports whether a Host header names this node. A site that has its own name lead here, after its page was
// loaded, could otherwise read the answers (DNS rebinding). A browser always sends the header. A name without a dot is
// no web site's: only the resolver of this network knows it, such as that of containers.
func (g *guard) knows(host string) bool {
	if host == "" {
		return true
	}
	name := normalHost(host)
	_, err := netip.ParseAddr(name)
	return err == nil || !strings.Contains(name, ".") || slices.Contains(g.names, name)
}

// normalHost returns the name or IP address of HOST or HOST:PORT.
func normalHost(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}

// crossOrigin reports whether a page of another origin makes the request. Those that only read are checked, too: they
// take as much of the node. But people may follow a link to the page of the node.
func (g *guard) crossOrigin(r *http.Request) bool {
	if r.Method == http.MethodGet && r.URL.Path == "/" && r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document" {
		return false
	}
	asPost := *r // of a GET, CrossOriginProtection checks nothing
	asPost.Method = http.MethodPost
	return g.origins.Check(&asPost) != nil
}

// refuse answers a request that was refused for where it comes from.
func (g *guard) refuse(w http.ResponseWriter, r *http.Request, status int, code, message string) {
	g.log.Warn("rejected HTTP request", "from", r.RemoteAddr, "host", r.Host, "origin", r.Header.Get("Origin"), "reason", message)
	errorAnswer(&requestError{status, code, message}).write(w, r)
}

// readBody reads the whole body. Only then does the server notice that a client hangs up while its request waits.
func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	if r.ContentLength > maxRequestBytes { // before a client that asks first has sent it
		return nil, &http.MaxBytesError{Limit: maxRequestBytes}
	}
	return io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequestBytes))
}

// bodyFault returns the answer to a body that was not read to its end.
func bodyFault(err error) *requestError {
	var large *http.MaxBytesError
	var network net.Error
	switch {
	case errors.As(err, &large):
		return &requestError{http.StatusRequestEntityTooLarge, "INVALID", fmt.Sprintf("the request body is larger than %d bytes", maxRequestBytes)}
	case errors.As(err, &network) && network.Timeout():
		return &requestError{http.StatusRequestTimeout, "INVALID", "the request body was not received within " + bodyTime.String()}
	}
	return &requestError{http.StatusBadRequest, "INVALID", "cannot read the request body: " + err.Error()}
}
