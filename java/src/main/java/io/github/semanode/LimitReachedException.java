package io.github.semanode;

import java.time.Duration;
import java.util.Optional;

/** The request exceeds a quota of the client, or the capacity of the cluster. */
public final class LimitReachedException extends SemaException {
    private static final long serialVersionUID = 1;

    /** Zero if it is unknown. */
    private final Duration retryAfter;

    /** Creates an exception for the given lock. {@code retryAfter} is zero if it is unknown. */
    public LimitReachedException(String message, String lockName, Duration retryAfter) {
        super(message, lockName);
        this.retryAfter = retryAfter;
    }

    /** Returns how long to wait before a retry, if that is known. */
    public Optional<Duration> retryAfter() {
        return retryAfter.isZero() ? Optional.empty() : Optional.of(retryAfter);
    }
}
