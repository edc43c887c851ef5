package io.github.semanode.internal.rpc;

import io.github.semanode.internal.runtime.Timeouts;

/** A token bucket for the connections to one endpoint that replace rejected ones. */
final class RedialBudget {
    private static final int BURST = 4;
    private static final long INTERVAL = 5 * Timeouts.SECOND;

    private long fullAt;

    /** Reports whether the budget allows a new connection, and if so counts it. */
    boolean take(long now) {
        long refill = Math.max(fullAt - now, 0) + INTERVAL;
        if (refill > BURST * INTERVAL) {
            return false;
        }
        fullAt = now + refill;
        return true;
    }
}
