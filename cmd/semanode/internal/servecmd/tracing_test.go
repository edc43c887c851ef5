package servecmd

import (
	"bytes"
	"compress/gzip"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/testutil"
)

// The paths to which the two OTLP protocols export spans.
const (
	httpExport = "/v1/traces"
	grpcExport = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
)

const testSpan = "the test's span"

// export is a request that a collector has received.
type export struct {
	path   string
	header http.Header
	body   []byte
}

// startCollector starts a collector for both OTLP protocols, and makes it the endpoint. It first clears the
// OpenTelemetry variables that the test has inherited.
func startCollector(t *testing.T) (url string, exports <-chan export) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "OTEL_") {
			t.Setenv(name, "")
		}
	}
	received := make(chan export, 16)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the tests notice an incomplete body
		received <- export{r.URL.Path, r.Header, body}
		if r.URL.Path == grpcExport {
			w.Header().Set("Content-Type", "application/grpc")
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
			_, _ = w.Write(make([]byte, 5)) // an empty message
		}
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", server.URL)
	return server.URL, received
}

// setVariables sets the environment variables in a list such as "A=1 B=2".
func setVariables(t *testing.T, list string) {
	for pair := range strings.FieldsSeq(list) {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
}

// traceOneSpan opens tracing, records a span if it is enabled, and shuts it down.
func traceOneSpan(t *testing.T) (enabled bool, stdout, log string) {
	t.Helper()
	var printed, logged testutil.Buffer
	provider, end, err := openTracing(t.Context(), os.Getenv, &printed, "n1", hclog.New(&hclog.LoggerOptions{Output: &logged}))
	testutil.Must(t, err)
	if provider != nil {
		_, span := provider.Tracer("test").Start(t.Context(), testSpan)
		span.End()
	}
	end() // flushes the span
	return provider != nil, printed.String(), logged.String()
}

func TestTracingExportsWithSelectedProtocol(t *testing.T) {
	for _, tc := range []struct{ variables, want string }{
		{"", httpExport},
		{"OTEL_TRACES_EXPORTER=otlp", httpExport},
		{"OTEL_TRACES_EXPORTER= OTEL_EXPORTER_OTLP_PROTOCOL=", httpExport},
		{"OTEL_SDK_DISABLED=False", httpExport},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf", httpExport},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=grpc", grpcExport},
		{"OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=grpc", grpcExport},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=grpc OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=http/protobuf", httpExport},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=grpc OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=", grpcExport},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=pigeon OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=grpc", grpcExport},
	} {
		t.Run(tc.variables, func(t *testing.T) {
			_, exports := startCollector(t)
			t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "tenant=billing")
			setVariables(t, tc.variables)
			if enabled, _, log := traceOneSpan(t); !enabled {
				t.Fatalf("tracing is disabled: %s", log)
			}
			got := testutil.Receive(t, "the export", exports)
			if got.path != tc.want {
				t.Errorf("exported to %s, want %s", got.path, tc.want)
			}
			if !bytes.Contains(got.body, []byte(testSpan)) {
				t.Errorf("the export does not contain the span: %q", got.body)
			}
			if tenant := got.header.Get("Tenant"); tenant != "billing" {
				t.Errorf("got header tenant=%q, want billing", tenant)
			}
		})
	}
}

func TestTracingUsesTracesEndpointAndCompression(t *testing.T) {
	url, exports := startCollector(t)
	setVariables(t, "OTEL_EXPORTER_OTLP_ENDPOINT= OTEL_EXPORTER_OTLP_COMPRESSION=gzip")
	t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", url+"/custom")
	if enabled, _, log := traceOneSpan(t); !enabled {
		t.Fatalf("tracing is disabled: %s", log)
	}
	got := testutil.Receive(t, "the export", exports)
	if got.path != "/custom" {
		t.Errorf("exported to %s, want /custom", got.path)
	}
	if _, err := gzip.NewReader(bytes.NewReader(got.body)); err != nil {
		t.Errorf("the export is not compressed: %v", err)
	}
}

func TestTracingPrintsToConsole(t *testing.T) {
	for _, variables := range []string{"", "OTEL_EXPORTER_OTLP_ENDPOINT=", "OTEL_EXPORTER_OTLP_PROTOCOL=pigeon"} {
		t.Run(variables, func(t *testing.T) {
			_, exports := startCollector(t)
			setVariables(t, "OTEL_TRACES_EXPORTER=console "+variables)
			if _, stdout, _ := traceOneSpan(t); !strings.Contains(stdout, `"Name":"`+testSpan) {
				t.Errorf("got output %q, want the span as JSON", stdout)
			}
			if len(exports) > 0 {
				t.Error("the span was also sent to the collector")
			}
		})
	}
}

// An invalid value is logged, but does not prevent a node from starting.
func TestTracingIsDisabled(t *testing.T) {
	for _, tc := range []struct{ variables, wantLog string }{
		{"OTEL_EXPORTER_OTLP_ENDPOINT=", ""},
		{"OTEL_EXPORTER_OTLP_ENDPOINT= OTEL_EXPORTER_OTLP_PROTOCOL=grpc", ""},
		{"OTEL_TRACES_EXPORTER=none", ""},
		{"OTEL_TRACES_EXPORTER=None", ""},
		{`OTEL_TRACES_EXPORTER="none"`, ""},
		{"OTEL_SDK_DISABLED=true", ""},
		{"OTEL_SDK_DISABLED=TRUE OTEL_TRACES_EXPORTER=console", ""},
		{"OTEL_TRACES_EXPORTER=pigeon", "unknown exporter"},
		{"OTEL_TRACES_EXPORTER=OTLP", "unknown exporter"},
		{"OTEL_TRACES_EXPORTER=otlp,console", "unknown exporter"},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=http/json", "unknown OTLP protocol"},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=GRPC", "unknown OTLP protocol"},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=grpc OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=pigeon", "unknown OTLP protocol"},
	} {
		t.Run(tc.variables, func(t *testing.T) {
			startCollector(t)
			setVariables(t, tc.variables)
			enabled, _, log := traceOneSpan(t)
			if enabled {
				t.Error("tracing is enabled")
			}
			if tc.wantLog == "" && log != "" {
				t.Errorf("got log %q, want none", log)
			}
			if !strings.Contains(log, tc.wantLog) {
				t.Errorf("got log %q, want %q", log, tc.wantLog)
			}
		})
	}
}

func TestTracingHidesPasswords(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	defer lis.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://"+lis.Addr().String()) // no span is sent there
	t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "correct-horse-battery")
	var log testutil.Buffer // exporters of other tests may still write here, as the error handler is global
	_, end, err := openTracing(t.Context(), os.Getenv, io.Discard, "n1", hclog.New(&hclog.LoggerOptions{Output: &log}))
	testutil.Must(t, err)
	end()
	if got := log.String(); !strings.Contains(got, "parse headers") || strings.Contains(got, "horse") {
		t.Errorf("got log %q, want the error without the value", got)
	}
}
