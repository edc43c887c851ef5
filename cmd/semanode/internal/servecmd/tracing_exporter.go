package servecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/exporters/stdout/stdouttrace"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// newSpanExporter returns the exporter that the OpenTelemetry variables select. An empty variable counts
// as unset, and other values must match exactly. The exporter "console" writes to stdout.
func newSpanExporter(ctx context.Context, env func(string) string, stdout io.Writer) (sdktrace.SpanExporter, error) {
	switch name := cmp.Or(env("OTEL_TRACES_EXPORTER"), "otlp"); name {
	case "otlp":
		return newOTLPExporter(ctx, env)
	case "console":
		return stdouttrace.New(stdouttrace.WithWriter(stdout))
	default:
		return nil, fmt.Errorf("unknown exporter %q: use otlp, console or none", name)
	}
}

// newOTLPExporter returns the exporter for the selected protocol. The exporter reads its other settings,
// such as the endpoint and the headers, from the environment of the process.
func newOTLPExporter(ctx context.Context, env func(string) string) (sdktrace.SpanExporter, error) {
	protocol := cmp.Or(env("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), env("OTEL_EXPORTER_OTLP_PROTOCOL"), "http/protobuf")
	switch protocol {
	case "http/protobuf":
		return otlptracehttp.New(ctx)
	case "grpc":
		return otlptracegrpc.New(ctx)
	default:
		return nil, fmt.Errorf("unknown OTLP protocol %q: use http/protobuf or grpc", protocol)
	}
}
