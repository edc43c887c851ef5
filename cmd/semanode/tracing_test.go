package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/network/loopback"
)

// With these variables, a node sends spans for the traced calls of its clients.
func TestServeSendsSpans(t *testing.T) {
	t.Parallel()
	came := make(chan string, 100)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case came <- r.URL.Path:
		default:
		}
	}))
	defer collector.Close()
	raftAddr, grpcAddr := loopback.FreeAddr(), loopback.FreeAddr()
	p := startEnv(t, []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + collector.URL, "OTEL_BSP_SCHEDULE_DELAY=50"},
		"serve", "--id", "n1", "--data-dir", filepath.Join(t.TempDir(), "n1"), "--raft-addr", raftAddr, "--grpc-addr", grpcAddr, "--peers", "n1="+raftAddr)
	p.waitForStdout("is ready")
	provider := sdktrace.NewTracerProvider() // samples spans but does not send them
	c, err := client.New(client.Config{Endpoints: []string{grpcAddr}, TracerProvider: provider})
	must(t, err)
	defer c.Close()
	_, err = c.Acquire(within(t), "a", "owner", time.Minute)
	must(t, err)
	select {
	case got := <-came:
		if got != "/v1/traces" {
			t.Errorf("spans were sent to %s", got)
		}
	case <-within(t).Done():
		t.Error("no span came")
	}
	p.signal(syscall.SIGTERM)
	if r := p.result(); r.code != exitDone {
		t.Errorf("it ended with %d", r.code)
	}
}

// If the collector refuses spans, the node logs that in its own format, and not too often.
func TestServeTellsThatTracingFails(t *testing.T) {
	t.Parallel()
	var asked atomic.Int64
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer collector.Close()
	raftAddr, grpcAddr := loopback.FreeAddr(), loopback.FreeAddr()
	p := startEnv(t, []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + collector.URL, "OTEL_BSP_SCHEDULE_DELAY=20"},
		"serve", "--id", "n1", "--data-dir", filepath.Join(t.TempDir(), "n1"), "--raft-addr", raftAddr, "--grpc-addr", grpcAddr, "--peers", "n1="+raftAddr, "--log-format", "json")
	p.waitForStdout("is ready")
	c, err := client.New(client.Config{Endpoints: []string{grpcAddr}, TracerProvider: sdktrace.NewTracerProvider()})
	must(t, err)
	defer c.Close()
	for asked.Load() < 5 {
		_, err := c.Acquire(within(t), "a", "owner", time.Minute)
		must(t, err)
	}
	p.waitForStderr("tracing failed")
	p.signal(syscall.SIGTERM)
	if r := p.result(); r.code != exitDone {
		t.Errorf("it ended with %d", r.code)
	}
	told := 0
	for line := range strings.Lines(p.stderr.String()) {
		var entry map[string]any
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			t.Errorf("not a line of the log: %q", line)
		}
		if entry["@message"] == "tracing failed" {
			told++
			expectContains(t, line, "403")
		}
	}
	if told < 1 || told > 2 {
		t.Errorf("it was told %d times, the collector asked %d times", told, asked.Load())
	}
}
