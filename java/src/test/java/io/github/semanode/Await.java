package io.github.semanode;

import java.time.Duration;
import java.util.concurrent.Callable;

/** Waits for a condition. The limit only ends a test that would hang, so it is generous. */
public final class Await {
    static final Duration LIMIT = Duration.ofSeconds(Long.getLong("sema.test.limit", 90));

    private Await() {}

    public static void until(String description, Callable<Boolean> condition) {
        long start = System.nanoTime();
        try {
            for (long pause = 1; !condition.call(); pause = Math.min(2 * pause, 100)) {
                if (System.nanoTime() - start > LIMIT.toNanos()) {
                    throw new AssertionError("timed out waiting until " + description);
                }
                Thread.sleep(pause);
            }
        } catch (Exception e) {
            throw new AssertionError("failed while waiting until " + description, e);
        }
    }
}
