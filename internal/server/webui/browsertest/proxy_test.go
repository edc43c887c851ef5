package browsertest_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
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

func TestProxyErrorsAreExplained(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.hold(c.client(0), "nightly", "alice")
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.all[0].GRPCAddr()})
	var failure atomic.Int32 // the proxy's own status, or 0 while it forwards
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := int(failure.Load())
		if status == 0 {
			forward.ServeHTTP(w, r)
			return
		}
		otherOrigin := "http://" + strings.Replace(r.Host, "127.0.0.1", proxyHost, 1)
		w.Header().Set("Location", otherOrigin+"/login")
		w.WriteHeader(status)
	}))
	t.Cleanup(func() {
		proxy.CloseClientConnections() // ends the watch
		proxy.Close()
	})
	p := open(t, proxy.URL)
	p.shows("#semaphores", "nightly", "alice")
	p.shows("#connection", "Live")

	failure.Store(http.StatusFound)
	p.shows("#notices", "A proxy redirected", "Reload this page to sign in")
	p.until(`!document.getElementById('notices').textContent.includes('not responding')`)

	failure.Store(http.StatusUnauthorized)
	p.shows("#notices", "status 401", "Reload this page to sign in")

	failure.Store(http.StatusBadGateway)
	p.shows("#notices", "A proxy responded with status 502")

	failure.Store(0)
	p.until(`!document.getElementById('notices').textContent.includes('proxy')`)
	p.shows("#connection", "Live")

	p.press("#semaphores button")
	p.press("#semaphores .details .danger")
	failure.Store(http.StatusGatewayTimeout)
	p.press("#release-confirm")
	p.shows("#release-error", "status 504", "may or may not have been released")
}
