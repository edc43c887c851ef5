import io.github.semanode.*;
import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.common.*;
import io.opentelemetry.api.metrics.*;
import io.opentelemetry.api.trace.*;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.Scope;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.metrics.SdkMeterProvider;
import io.opentelemetry.sdk.metrics.data.MetricData;
import io.opentelemetry.sdk.testing.exporter.InMemoryMetricReader;
import io.opentelemetry.sdk.testing.exporter.InMemorySpanExporter;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.data.SpanData;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.*;

/** Checks that the wrapper of examples/tracing shows a wait, a busy lock, a loss and failed work. */
public final class TraceLock {
    private static final InMemorySpanExporter SPANS = InMemorySpanExporter.create();
    private static final InMemoryMetricReader METRICS = InMemoryMetricReader.create();

    static {
        OpenTelemetrySdk.builder()
                .setTracerProvider(SdkTracerProvider.builder()
                        .addSpanProcessor(SimpleSpanProcessor.create(SPANS))
                        .build())
                .setMeterProvider(
                        SdkMeterProvider.builder().registerMetricReader(METRICS).build())
                .buildAndRegisterGlobal();
    }

    public static void main(String[] args) throws Exception {
        try (SemaTestNode node = SemaTestNode.start()) {
            Sema sema = node.client();
            checkWait(sema);
            checkFailedWork(sema);
            checkBusyLock(sema);
            checkLoss(sema);
            checkAsynchronousBlock(sema);
        }
        MetricData waits = metric("lock.wait");
        expect(waits.getHistogramData().getPoints().iterator().next().getCount(), 3L);
        List<String> errors = metric("lock.errors").getLongSumData().getPoints().stream()
                .map(point -> point.getAttributes().get(AttributeKey.stringKey("type")))
                .sorted()
                .toList();
        expect(errors, List.of("LockHeldException", "LockLostException"));
    }

    private static void checkWait(Sema sema) throws Exception {
        NamedLock lock = sema.lock("wait");
        FutureTask<SpanContext> call = new FutureTask<>(
                () -> Tracing.traced(lock, hold -> Span.current().getSpanContext()));
        Hold rival = lock.acquire();
        new Thread(call).start();
        while (sema.get("wait").waiting() == 0) {
            Thread.sleep(10);
        }
        rival.close();
        SpanContext ofWork = call.get();
        expect(ofWork, expectSpan("wait", StatusCode.UNSET, "acquired").getSpanContext());
    }

    private static void checkFailedWork(Sema sema) {
        expectFailure(
                IOException.class,
                () -> Tracing.traced(sema.lock("failure"), hold -> {
                    throw new IOException("the work has failed");
                }));
        expectSpan("failure", StatusCode.ERROR, "acquired", "exception");
    }

    private static void checkBusyLock(Sema sema) throws Exception {
        NamedLock lock = sema.lock("busy").waitLimit(Duration.ZERO);
        Hold rival = lock.acquire();
        expectFailure(LockHeldException.class, () -> Tracing.traced(lock, hold -> true));
        rival.close();
        expectSpan("busy", StatusCode.ERROR, "exception");
    }

    private static void checkLoss(Sema sema) {
        expectFailure(
                LockLostException.class,
                () -> Tracing.traced(sema.lock("loss").ttl(Duration.ofSeconds(9)), hold -> {
                    sema.releaseToken(hold.name(), hold.token());
                    Thread.sleep(Long.MAX_VALUE);
                    return true;
                }));
        expectSpan("loss", StatusCode.ERROR, "acquired", "exception");
    }

    /** The manual advises this executor for callAsync. */
    private static void checkAsynchronousBlock(Sema sema) throws Exception {
        Tracer tracer = GlobalOpenTelemetry.getTracer("requests");
        Span request = tracer.spanBuilder("request").startSpan();
        try (Scope scope = request.makeCurrent()) {
            Executor executor = Context.current().wrap((Executor) ForkJoinPool.commonPool());
            CompletableFuture<Span> current =
                    sema.lock("async").callAsync(hold -> CompletableFuture.completedFuture(Span.current()), executor);
            expect(current.get(), request);
        }
    }

    private static SpanData expectSpan(String lockName, StatusCode status, String... events) {
        expect(SPANS.getFinishedSpanItems().size(), 1);
        SpanData span = SPANS.getFinishedSpanItems().get(0);
        SPANS.reset();
        expect(span.getAttributes().get(AttributeKey.stringKey("sema.lock")), lockName);
        expect(span.getStatus().getStatusCode(), status);
        expect(span.getEvents().stream().map(event -> event.getName()).toList(), List.of(events));
        return span;
    }

    private static MetricData metric(String name) {
        return METRICS.collectAllMetrics().stream()
                .filter(metric -> metric.getName().equals(name))
                .findFirst()
                .orElseThrow();
    }

    private static void expectFailure(Class<?> type, Callable<?> call) {
        try {
            throw new AssertionError("the call returned " + call.call());
        } catch (Exception e) {
            expect(e.getClass(), type);
        }
    }

    private static void expect(Object got, Object want) {
        if (!want.equals(got)) {
            throw new AssertionError("got " + got + ", want " + want);
        }
    }
}
