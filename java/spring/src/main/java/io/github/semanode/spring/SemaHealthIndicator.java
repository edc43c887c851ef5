package io.github.semanode.spring;

import io.github.semanode.DeniedException;
import io.github.semanode.LockState;
import io.github.semanode.Sema;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;

/** Reads a lock, which succeeds only if the cluster has a quorum and accepts the application's credentials. */
final class SemaHealthIndicator implements HealthIndicator {
    /** It leaves time to respond within 2 s. */
    private static final Duration LIMIT = Duration.ofMillis(1800);

    private final Sema sema;
    private final Supplier<String> name;

    SemaHealthIndicator(Sema sema, Supplier<String> name) {
        this.sema = sema;
        this.name = name;
    }

    @Override
    public Health health() {
        FutureTask<LockState> read = new FutureTask<>(() -> sema.get(name.get()));
        Thread.ofVirtual().name("sema-health").start(read);
        try {
            read.get(LIMIT.toMillis(), TimeUnit.MILLISECONDS);
            return Health.up().build();
        } catch (ExecutionException e) {
            return describe(Objects.requireNonNull(e.getCause()));
        } catch (TimeoutException e) {
            return Health.down()
                    .withDetail("error", "the cluster did not respond in " + LIMIT.toMillis() + " ms")
                    .build();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return Health.unknown().withException(e).build();
        } finally {
            read.cancel(true);
        }
    }

    /** A node denies a request by itself, so a denial shows nothing about the cluster. */
    private static Health describe(Throwable failure) {
        if (failure instanceof DeniedException) {
            String fix = "set sema.health-lock to a name that this application may read";
            return Health.unknown()
                    .withException(failure)
                    .withDetail("fix", fix)
                    .build();
        }
        return Health.down(failure).build();
    }
}
