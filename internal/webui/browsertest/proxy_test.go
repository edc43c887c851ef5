package browsertest_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
)

// proxyHost resolves to loopback in the browser. Unlike localhost it is not a secure context, so the browser sends no
// Sec-Fetch-Site header.
const proxyHost = "locks.internal"

// The web UI can force-release a lock through a proxy that replaces the Host header, as nginx does by default.
// The proxy may add a path prefix.
func TestForceReleaseBehindProxy(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.hold(c.client(0), "nightly", "alice")
	node := &url.URL{Scheme: "http", Host: c.all[0].GRPCAddr()}
	proxy := httptest.NewServer(http.StripPrefix("/sema", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(node) }}))
	t.Cleanup(func() {
		proxy.CloseClientConnections() // ends the watch
		proxy.Close()
	})

	p := open(t, strings.Replace(proxy.URL, "127.0.0.1", proxyHost, 1)+"/sema/")
	p.shows("#semaphores", "nightly", "alice")
	p.press("#semaphores button")
	p.press("#semaphores .details .danger")
	p.press("#release-confirm")
	p.shows("#ended", "nightly", "force-released", "alice")
	p.press("#ended a")
	p.search("since", "1h")
	p.shows("#period", "Locks held since")
}
