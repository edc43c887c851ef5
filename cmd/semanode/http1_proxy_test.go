//go:build unix

package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/semanode/sema"
)

// The stream of a lock request stays open, so the node must respond before the request has ended.
func TestCommandsExplainProxyThatForwardsHTTP1(t *testing.T) {
	t.Parallel()
	_, endpoints := startDev(t)
	node, _, _ := strings.Cut(endpoints, ",")
	proxy := httptest.NewUnstartedServer(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node}))
	proxy.Config.Protocols = new(http.Protocols)
	proxy.Config.Protocols.SetUnencryptedHTTP2(true)
	proxy.Start()
	t.Cleanup(proxy.Close)

	for _, line := range []string{"lock job -- true", "status", "watch", "history"} {
		words := strings.Fields(line)
		args := append([]string{words[0], "--endpoints", proxy.Listener.Addr().String()}, words[1:]...)
		p := start(t, args...)
		p.waitForStderr("forward gRPC over HTTP/2")
		if stderr := p.stderr.String(); strings.Contains(stderr, sema.ErrUpgrading.Error()) {
			t.Errorf("%s reports an old node: %s", line, stderr)
		}
	}
}
