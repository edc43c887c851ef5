package io.github.semanode.internal.rpc;

import static io.github.semanode.internal.runtime.Timeouts.MILLISECOND;
import static io.github.semanode.internal.runtime.Timeouts.SECOND;

import io.github.semanode.internal.runtime.Timeouts;

/** Extends timeouts while responses are slow. A late response shows that a node is busy and not frozen. */
final class SlowResponses {
    private static final long SLOW = 350 * MILLISECOND;
    private static final long MAX_MEMORY = 30 * SECOND;

    private long extension;
    private long extendedUntil;

    void observe(long took, long now) {
        if (took <= SLOW) {
            return;
        }
        extension = Math.max(extension(now), Math.min(3 * took, Timeouts.SLOW_NODE));
        extendedUntil = Math.max(extendedUntil, now + Math.min(4 * took, MAX_MEMORY));
    }

    /** Returns how much longer than usual a call may take. */
    long extension(long now) {
        return now < extendedUntil ? extension : 0;
    }
}
