//go:build unix

package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// applicationSections configure another application, which inherits its mode and health check from [haproxyDefaults].
const applicationSections = `frontend %[1]s
  bind %[2]s
  timeout client 1h
  default_backend %[1]s_servers
backend %[1]s_servers
  timeout connect 1h
  timeout server 1h
  server web %[3]s check
`

// application is a web server that shares HAProxy with Sema.
type application struct {
	config    string
	proxy     httpEndpoint
	firstPath chan string // receives the path of the first request
}

func startApplication(t *testing.T, name string) application {
	firstPath := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case firstPath <- r.URL.Path:
		default:
		}
		if r.URL.Path != "/health" {
			http.NotFound(w, r)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	t.Cleanup(server.Close)
	addr := loopback.FreeAddr()
	config := fmt.Sprintf(applicationSections, name, addr, server.Listener.Addr())
	return application{config, httpEndpoint{t, addr}, firstPath}
}

func TestDocumentedHAProxyWorksBetweenOtherBackends(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	before := startApplication(t, "before")
	after := startApplication(t, "after")
	upstreams := startUpstream(t)
	httpEndpoint{t, upstreams[1].grpc}.acquire("job")
	config, addr, _ := documentedProxyConfig(t, "haproxy", upstreams)
	runProxy(t, "haproxy", before.config+config+after.config, addr)

	for _, app := range []application{before, after} {
		if path := testutil.Receive(t, "a health check", app.firstPath); path != "/health" {
			t.Errorf("HAProxy checks %s instead of /health for\n%s", path, app.config)
		}
		app.proxy.expect(http.StatusNoContent, "/health", "")
	}
	testutil.Eventually(t, "HAProxy forwards to Sema", httpEndpoint{t, addr}.readFromEachNode)
	must(t, lockAndUnlock(testContext(t), newClient(t, addr), "free", testutil.Timeout))
}

// Any setting in a section such as "defaults" or "global" would also apply to other applications.
func TestDocumentedHAProxyHasOnlySemaSections(t *testing.T) {
	t.Parallel()
	unused := upstream{grpc: "127.0.0.1:0", metrics: "127.0.0.1:0"}
	config, _, _ := documentedProxyConfig(t, "haproxy", []upstream{unused, unused, unused})
	own := regexp.MustCompile(`^(listen|backend) sema`)
	for _, section := range regexp.MustCompile(`(?m)^\w.*`).FindAllString(config, -1) {
		if !own.MatchString(section) {
			t.Errorf("the section %q does not belong to Sema", section)
		}
	}
}
