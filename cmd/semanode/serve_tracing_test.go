package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// With an OTLP endpoint in the environment, a node exports spans for traced calls.
func TestServeSendsSpans(t *testing.T) {
	t.Parallel()
	paths := make(chan string, 100)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case paths <- r.URL.Path:
		default:
		}
	}))
	defer collector.Close()
	grpcAddr := loopback.FreeAddr()
	p := startEnv(t, []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + collector.URL, "OTEL_BSP_SCHEDULE_DELAY=50"},
		serveArgs(t, "--grpc-addr", grpcAddr)...)
	p.waitForStdout("is ready")
	provider := sdktrace.NewTracerProvider() // samples spans but does not send them
	c, err := client.New(client.Config{Endpoints: []string{grpcAddr}, TracerProvider: provider})
	must(t, err)
	defer c.Close()
	_, err = c.Acquire(testContext(t), "a", "owner", time.Minute)
	must(t, err)
	if got := testutil.Receive(t, "a span", paths); got != "/v1/traces" {
		t.Errorf("spans were sent to %s, want /v1/traces", got)
	}
	p.stop()
}

// If the collector rejects spans, the node logs rate-limited errors in its own format.
func TestServeLogsTracingFailures(t *testing.T) {
	t.Parallel()
	var exports atomic.Int64
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		exports.Add(1)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer collector.Close()
	grpcAddr := loopback.FreeAddr()
	p := startEnv(t, []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + collector.URL, "OTEL_BSP_SCHEDULE_DELAY=20"},
		serveArgs(t, "--grpc-addr", grpcAddr, "--log-format", "json")...)
	p.waitForStdout("is ready")
	c, err := client.New(client.Config{Endpoints: []string{grpcAddr}, TracerProvider: sdktrace.NewTracerProvider()})
	must(t, err)
	defer c.Close()
	testutil.Until(t, "the collector has rejected five batches", func() bool {
		_, err := c.Acquire(testContext(t), "a", "owner", time.Minute)
		must(t, err)
		return exports.Load() >= 5
	})
	p.waitForStderr("tracing failed")
	p.stop()
	logged := 0
	for line := range strings.Lines(p.stderr.String()) {
		var entry map[string]any
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			t.Errorf("log line is not JSON: %q", line)
		}
		if entry["@message"] == "tracing failed" {
			logged++
			expectContains(t, line, "403")
		}
	}
	if logged < 1 || logged > 2 {
		t.Errorf("got %d log entries for %d rejected exports, want 1 or 2", logged, exports.Load())
	}
}
