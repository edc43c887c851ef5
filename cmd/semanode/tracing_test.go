package main

import (
	"bufio"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/network/loopback"
)

// The variables of OpenTelemetry control whether and how spans are sent. Invalid ones do not keep a
// node from starting.
func TestTracingVariables(t *testing.T) {
	const over1, over2 = "POST /v1/traces HTTP/1.1", "PRI * HTTP/2.0"
	for _, tc := range []struct{ variables, want string }{
		{"", over1},
		{"OTEL_TRACES_EXPORTER=otlp", over1},
		{"OTEL_TRACES_EXPORTER=none", ""},
		{"OTEL_TRACES_EXPORTER=None", ""},
		{"OTEL_TRACES_EXPORTER=pigeon", ""},
		{"OTEL_SDK_DISABLED=true", ""},
		{"OTEL_SDK_DISABLED=TRUE", ""},
		{"OTEL_SDK_DISABLED=False", over1},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf", over1},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=grpc", over2},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=grpc OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=http/protobuf", over1},
	} {
		t.Run(tc.variables, func(t *testing.T) {
			lis, err := net.Listen("tcp", "127.0.0.1:0")
			must(t, err)
			defer lis.Close()
			said := make(chan string, 1)
			go func() {
				if conn, err := lis.Accept(); err == nil {
					line, _ := bufio.NewReader(conn).ReadString('\n')
					said <- strings.TrimSpace(line)
					conn.Close()
					lis.Close()
				}
			}()
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://"+lis.Addr().String())
			for pair := range strings.FieldsSeq(tc.variables) {
				name, value, _ := strings.Cut(pair, "=")
				t.Setenv(name, value)
			}
			provider, end, err := openTracing(t.Context(), os.Getenv, "n1", hclog.NewNullLogger())
			must(t, err)
			if (provider != nil) != (tc.want != "") {
				t.Fatalf("there are traces: %v", provider != nil)
			}
			if provider == nil {
				return
			}
			_, span := provider.Tracer("test").Start(t.Context(), "span")
			span.End()
			go end() // ends the span, which sends it
			select {
			case got := <-said:
				if got != tc.want {
					t.Errorf("it began with %q, want %q", got, tc.want)
				}
			case <-within(t).Done():
				t.Error("nothing was sent")
			}
		})
	}
}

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

// An invalid variable is reported without its value.
func TestTracingHidesPasswords(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer lis.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://"+lis.Addr().String()) // no span is sent there
	t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "correct-horse-battery")
	var log output // exporters of other tests may still write here, as the error handler is global
	_, end, err := openTracing(t.Context(), os.Getenv, "n1", hclog.New(&hclog.LoggerOptions{Output: &log}))
	must(t, err)
	end()
	if got := log.String(); !strings.Contains(got, "parse headers") || strings.Contains(got, "horse") {
		t.Errorf("the log has %q", got)
	}
}
