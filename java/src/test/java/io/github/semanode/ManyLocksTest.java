package io.github.semanode;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.parallel.Isolated;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

@Tag("scheduled")
@Isolated("it depends on real time, and needs the CPUs")
class ManyLocksTest {
    private static final int LOCKS = 10_000;
    private static final Duration TTL = Duration.ofSeconds(10);
    private static final int CONCURRENT_ACQUIRES = 4_000;

    private final CompletableFuture<Boolean> finish = new CompletableFuture<>();

    @ParameterizedTest(name = "during a flood of acquires: {0}")
    @ValueSource(booleans = {false, true})
    void clientKeeps10000LocksForThreeTtls(boolean flood) throws Exception {
        try (LocalCluster cluster = new LocalCluster(1);
                Sema sema = cluster.client()) {
            List<CompletableFuture<Boolean>> held;
            try {
                held = holdLocks(sema);
                if (flood) {
                    flood(sema, TTL.multipliedBy(3));
                } else {
                    Thread.sleep(TTL.multipliedBy(3));
                }
            } finally {
                finish.complete(true);
            }
            held.forEach(Background::resultOf);
        }
    }

    /** Returns results that fail if their lock was lost before the test finished. */
    private List<CompletableFuture<Boolean>> holdLocks(Sema sema) {
        List<CompletableFuture<Boolean>> results = new ArrayList<>();
        AtomicInteger granted = new AtomicInteger();
        NamedLock.AsyncBlock<Boolean> block = hold -> {
            granted.incrementAndGet();
            return finish;
        };
        for (int i = 0; i < LOCKS; i++) {
            results.add(sema.lock("held/" + i).ttl(TTL).callAsync(block, Runnable::run));
        }
        Await.until("all locks are held", () -> granted.get() == LOCKS);
        return results;
    }

    private static void flood(Sema sema, Duration duration) throws InterruptedException {
        Semaphore slots = new Semaphore(CONCURRENT_ACQUIRES);
        long start = System.nanoTime();
        for (int i = 0; System.nanoTime() - start < duration.toNanos(); i++) {
            assertThat(slots.tryAcquire(Await.LIMIT.toNanos(), NANOSECONDS)).isTrue();
            var _ = sema.lock("flood/" + i)
                    .callAsync(hold -> completedFuture(true), Runnable::run)
                    .whenComplete((result, error) -> slots.release());
        }
    }
}
