package io.github.semanode.internal.runtime;

/** The times of the client policy in docs/internals/client-policy.md. All of the client's times are nanoseconds. */
public final class Timeouts {
    public static final long MILLISECOND = 1_000_000;
    public static final long SECOND = 1_000 * MILLISECOND;
    /** A time that never comes, or a duration without a limit. */
    public static final long NEVER = Long.MAX_VALUE;

    /** The slowest response that the lease contract covers. Even the shortest wait lasts this long for its first. */
    public static final long RESPONSE = 10 * SECOND;
    /** How long a try stays open. Its node may first have to wait for an election. */
    public static final long OPEN_TRY = RESPONSE + 5 * SECOND;
    /** How long a call waits for one node before it also tries the next, unless the cluster is slow. */
    public static final long TRY = 2 * SECOND;
    /** The same for a connection that is not established yet. */
    public static final long CONNECT = SECOND;
    /** How long a waiter stays after its node's last sign of life. The cluster keeps its queue position for 5 s. */
    public static final long WAITER_SILENCE = 2_900 * MILLISECOND;
    /** The most by which slow responses extend a timeout. */
    public static final long SLOW_NODE = 8 * SECOND;
    /** How long a call waits for a node that responds to nothing, not even probes. It leaves time for another node. */
    public static final long FROZEN_NODE = RESPONSE / 2;
    /** The time between two probes of a stream that has open tries. */
    public static final long PROBE_INTERVAL = SECOND;
    /** How long a caller waits for a release or an undo. */
    public static final long CLEANUP = 5 * SECOND;
    /** How long a client that is closing waits for its holders. */
    public static final long SHUTDOWN = 20 * SECOND;

    private Timeouts() {}

    /**
     * Returns how long a holder may rely on a lock. A tenth of the TTL covers the strongest slewing of {@link
     * System#nanoTime} by NTP, and the rest of the margin covers drift and the resolution of the clocks.
     */
    public static long lease(long ttl) {
        long margin = ttl / 10 + ttl / 100 + 20 * MILLISECOND;
        return ttl - margin;
    }

    public static long renewalInterval(long ttl) {
        return ttl / 3;
    }

    /** Returns how long a renewal waits for one node before it also tries the next. */
    public static long switchTime(long ttl) {
        return Math.clamp(ttl / 15, 100 * MILLISECOND, TRY);
    }

    /** Returns the time at which a duration ends, which may be {@link #NEVER}. */
    public static long deadline(long now, long duration) {
        return duration > NEVER - now ? NEVER : now + duration;
    }
}
