package servecmd

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"github.com/hashicorp/go-hclog"
	"go.opentelemetry.io/contrib/exporters/autoexport"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	sdkresource "go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/telemetry/ratelimit"
)

// flushTime is how long to try to send the last spans when the node stops.
const flushTime = 3 * time.Second

// openTracing returns a provider that sends spans as the variables of OpenTelemetry say, and a function that ends it.
// The provider is nil if they name no endpoint and no exporter. Failures to send are logged, at a limited rate.
func openTracing(ctx context.Context, env func(string) string, id string, log hclog.Logger) (_ trace.TracerProvider, end func(), err error) {
	none := func() {}
	is := func(name, value string) bool { return strings.EqualFold(settings.Unquote(env(name)), value) }
	asked := cmp.Or(env("OTEL_EXPORTER_OTLP_ENDPOINT"), env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"), env("OTEL_TRACES_EXPORTER"))
	if asked == "" || is("OTEL_TRACES_EXPORTER", "none") || is("OTEL_SDK_DISABLED", "true") { // which the library leaves to its users
		return nil, none, nil
	}
	lines := ratelimit.New(time.Minute, 2)
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { // it has one for the whole process
		if omitted, ok := lines.Allow(); ok {
			log.Error("tracing failed", "error", err, "linesLeftOut", omitted)
		}
	}))
	otel.SetLogger(logr.New(tracingLog{log}))        // likewise
	exporter, err := autoexport.NewSpanExporter(ctx) // reads the variables
	if err != nil {                                  // no reason not to start: the variables may be meant for other programs
		log.Error("tracing disabled; check $OTEL_TRACES_EXPORTER and $OTEL_EXPORTER_OTLP_PROTOCOL", "error", err)
		return nil, none, nil
	}
	about, err := sdkresource.New(ctx, sdkresource.WithAttributes(attribute.String("service.name", "semanode"),
		attribute.String("service.instance.id", id)), sdkresource.WithFromEnv(), sdkresource.WithTelemetrySDK())
	if err != nil && !errors.Is(err, sdkresource.ErrPartialResource) {
		return nil, none, err
	}
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter), sdktrace.WithResource(about))
	return provider, func() {
		ctx, cancel := context.WithTimeout(context.Background(), flushTime)
		defer cancel()
		_ = provider.Shutdown(ctx) // losing spans is no error of the node
	}, nil
}

// tracingLog takes the faults that OpenTelemetry finds in its variables. It leaves out the
// values that come along: $OTEL_EXPORTER_OTLP_HEADERS has passwords.
type tracingLog struct{ log hclog.Logger }

var _ logr.LogSink = tracingLog{}

// Error implements [logr.LogSink], as do the methods below.
func (l tracingLog) Error(err error, msg string, _ ...any) {
	l.log.Error("invalid OpenTelemetry variable ($OTEL_...)", "at", msg, "error", err)
}

// Init has nothing to set up.
func (l tracingLog) Init(logr.RuntimeInfo) {}

// Enabled is false: there are no lines but errors.
func (l tracingLog) Enabled(int) bool { return false }

// Info is not called.
func (l tracingLog) Info(int, string, ...any) {}

// WithValues leaves them out, too.
func (l tracingLog) WithValues(...any) logr.LogSink { return l }

// WithName changes nothing.
func (l tracingLog) WithName(string) logr.LogSink { return l }
