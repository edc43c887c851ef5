package io.github.semanode;

import static io.github.semanode.internal.runtime.Timeouts.NEVER;
import static io.github.semanode.internal.runtime.Timeouts.SECOND;

import io.github.semanode.internal.runtime.Timeouts;

/**
 * How long an acquire may wait in the queue.
 *
 * @param duration the limit, which may be 0 or {@link Timeouts#NEVER}
 * @param isDefault whether the program has set no limit, not even an infinite one
 */
record WaitLimit(long duration, boolean isDefault) {
    static final WaitLimit DEFAULT = new WaitLimit(NEVER, true);
    /** Ends a deadlock of kept locks and rows, which neither the cluster nor the database can see as a whole. */
    private static final WaitLimit DEFAULT_IN_TRANSACTION = new WaitLimit(50 * SECOND, true);

    static WaitLimit of(long duration) {
        return new WaitLimit(duration, false);
    }

    boolean isFinite() {
        return duration != NEVER;
    }

    /** Returns the limit that applies in a transaction that can write. */
    WaitLimit inTransaction() {
        return isDefault ? DEFAULT_IN_TRANSACTION : this;
    }

    /** Returns the suffix for the error at the end of the wait. It is empty unless the client has imposed the limit. */
    String explanation() {
        if (!isDefault || !isFinite()) {
            return "";
        }
        return "; a wait in a transaction ends after " + duration / SECOND + " s, because the transaction keeps its"
                + " locks and rows and may be in a deadlock: take them in a fixed order, or set your own limit with"
                + " waitLimit or tryLock";
    }
}
