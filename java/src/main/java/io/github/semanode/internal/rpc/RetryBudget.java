package io.github.semanode.internal.rpc;

import static io.github.semanode.internal.runtime.Timeouts.MILLISECOND;
import static io.github.semanode.internal.runtime.Timeouts.SECOND;

import java.util.concurrent.ThreadLocalRandom;

/** Limits the retries of all calls together. A retry beyond the budget is delayed, but not rejected. */
final class RetryBudget {
    private static final double RETRIES_PER_SECOND = 20;
    private static final double RETRIES_PER_SUCCESS = 2;

    private double available = RETRIES_PER_SECOND;
    private long refilledAt;

    /** Returns how long a retry must wait at least. */
    long reserve(long now) {
        add(RETRIES_PER_SECOND * (now - refilledAt) / SECOND);
        refilledAt = now;
        if (available < 1) {
            return ThreadLocalRandom.current().nextLong(500 * MILLISECOND, SECOND);
        }
        available--;
        return 0;
    }

    void retrySucceeded() {
        add(RETRIES_PER_SUCCESS);
    }

    private void add(double retries) {
        available = Math.min(RETRIES_PER_SECOND, available + retries);
    }
}
