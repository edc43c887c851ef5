package servecmd

import (
	"bufio"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/testutil"
)

// The OpenTelemetry variables control whether and how spans are exported. Invalid values do not prevent
// a node from starting.
func TestTracingFollowsOTELVariables(t *testing.T) {
	const http1, http2 = "POST /v1/traces HTTP/1.1", "PRI * HTTP/2.0"
	for _, tc := range []struct{ variables, want string }{
		{"", http1},
		{"OTEL_TRACES_EXPORTER=otlp", http1},
		{"OTEL_TRACES_EXPORTER=none", ""},
		{"OTEL_TRACES_EXPORTER=None", ""},
		{"OTEL_TRACES_EXPORTER=pigeon", ""},
		{"OTEL_SDK_DISABLED=true", ""},
		{"OTEL_SDK_DISABLED=TRUE", ""},
		{"OTEL_SDK_DISABLED=False", http1},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf", http1},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=grpc", http2},
		{"OTEL_EXPORTER_OTLP_PROTOCOL=grpc OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=http/protobuf", http1},
	} {
		t.Run(tc.variables, func(t *testing.T) {
			lis, err := net.Listen("tcp", "127.0.0.1:0")
			testutil.Must(t, err)
			defer lis.Close()
			requests := make(chan string, 1)
			go func() {
				if conn, err := lis.Accept(); err == nil {
					line, _ := bufio.NewReader(conn).ReadString('\n')
					requests <- strings.TrimSpace(line)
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
			testutil.Must(t, err)
			if (provider != nil) != (tc.want != "") {
				t.Fatalf("tracing enabled: got %v, want %v", provider != nil, tc.want != "")
			}
			if provider == nil {
				return
			}
			_, span := provider.Tracer("test").Start(t.Context(), "span")
			span.End()
			go end() // flushes the span
			if got := testutil.Receive(t, "the first request", requests); got != tc.want {
				t.Errorf("request starts with %q, want %q", got, tc.want)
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
	_, end, err := openTracing(t.Context(), os.Getenv, "n1", hclog.New(&hclog.LoggerOptions{Output: &log}))
	testutil.Must(t, err)
	end()
	if got := log.String(); !strings.Contains(got, "parse headers") || strings.Contains(got, "horse") {
		t.Errorf("got log %q, want the error without the value", got)
	}
}
