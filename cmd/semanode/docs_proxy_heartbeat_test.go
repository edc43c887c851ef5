//go:build unix

package main

import (
	"bufio"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

const (
	heartbeatLine = `{"leader":true}` + "\n"
	grantPrefix   = `{"status":200,"body":{"status":"ACQUIRED","name":"job","owner":"waiter"`
)

// waitWithHeartbeats waits for the lock "job", and returns the body of the response once its head has arrived.
func (e httpEndpoint) waitWithHeartbeats(ctx context.Context, wait string) *bufio.Reader {
	e.t.Helper()
	resp, err := e.do(ctx, "/v1/acquire", `{"name":"job","owner":"waiter","wait":"`+wait+`"}`, "Sema-Heartbeat: 1")
	must(e.t, err)
	e.t.Cleanup(func() { resp.Body.Close() })
	if got := resp.Header.Get("Content-Type"); got != "application/x-ndjson" {
		e.t.Fatalf("got %s with %s, want heartbeats", resp.Status, got)
	}
	return bufio.NewReader(resp.Body)
}

// resultAfterHeartbeats reads the whole body, and returns what follows its heartbeats.
func resultAfterHeartbeats(t *testing.T, body io.Reader) string {
	t.Helper()
	text, err := io.ReadAll(body)
	must(t, err)
	return strings.ReplaceAll(string(text), heartbeatLine, "")
}

func TestProxiesForwardHeartbeatsDuringTheWait(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for name, test := range map[string]struct {
		program string
		edits   []string
	}{
		"haproxy":             {"haproxy", nil},
		"nginx":               {"nginx", nil},
		"nginx with HTTP/1.0": {"nginx", []string{"proxy_http_version 1.1", "proxy_http_version 1.0"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			proxy, _ := startProxy(t, test.program, startUpstream(t), test.edits...)
			release := proxy.acquire("job")

			leaving, disconnect := context.WithCancel(testContext(t))
			proxy.waitWithHeartbeats(leaving, "1h")
			proxy.awaitQueue("job", "waiter")
			disconnect()
			proxy.awaitQueue("job")

			body := proxy.waitWithHeartbeats(testContext(t), "1h")
			for range 2 {
				if line, err := body.ReadString('\n'); line != heartbeatLine {
					t.Fatalf("got %q and %v, want a heartbeat", line, err)
				}
			}
			proxy.expect(200, "/v1/release", release)
			if result := resultAfterHeartbeats(t, body); !strings.HasPrefix(result, grantPrefix) {
				t.Errorf("got %q, want the grant", result)
			}
		})
	}
}

func TestBufferingProxyDeliversTheResultAfterHeartbeats(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const directive = "proxy_connect_timeout 2s;"
	proxy, _ := startProxy(t, "nginx", startUpstream(t), directive, directive+" proxy_ignore_headers X-Accel-Buffering;")
	proxy.acquire("job")
	result := resultAfterHeartbeats(t, proxy.waitWithHeartbeats(testContext(t), "2s"))
	if !strings.HasPrefix(result, `{"status":409,`) || !strings.HasSuffix(result, "}\n") {
		t.Errorf("got %q, want a complete refusal", result)
	}
}
