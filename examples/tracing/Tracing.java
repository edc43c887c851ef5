import io.github.semanode.NamedLock;
import io.github.semanode.SemaException;
import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.metrics.DoubleHistogram;
import io.opentelemetry.api.metrics.LongCounter;
import io.opentelemetry.api.metrics.Meter;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.Tracer;
import io.opentelemetry.context.Scope;

/** Shows the wait for a lock, and its loss, in OpenTelemetry's traces and metrics. Copy this file into your program. */
public final class Tracing {
    private static final Tracer TRACER = GlobalOpenTelemetry.getTracer("locks");
    private static final Meter METER = GlobalOpenTelemetry.getMeter("locks");
    private static final DoubleHistogram WAITS =
            METER.histogramBuilder("lock.wait").setUnit("ms").build();
    private static final LongCounter ERRORS =
            METER.counterBuilder("lock.errors").build();

    private Tracing() {}

    /** Calls {@link NamedLock#call} in a span. */
    public static <T, E extends Exception> T traced(NamedLock lock, NamedLock.Block<T, E> block)
            throws E, InterruptedException {
        long began = System.nanoTime();
        Span span = TRACER.spanBuilder("lock").setAttribute("sema.lock", lock.name()).startSpan();
        try (Scope scope = span.makeCurrent()) {
            return lock.call(hold -> {
                span.addEvent("acquired");
                WAITS.record((System.nanoTime() - began) / 1e6);
                return block.call(hold);
            });
        } catch (Exception e) {
            span.recordException(e).setStatus(StatusCode.ERROR);
            if (e instanceof SemaException) {
                String type = e.getClass().getSimpleName();
                ERRORS.add(1, Attributes.builder().put("type", type).build());
            }
            throw e;
        } finally {
            span.end();
        }
    }
}
