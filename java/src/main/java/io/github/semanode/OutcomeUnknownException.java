package io.github.semanode;

/**
 * No response arrived in time, so the request may have left a waiter or a lock. The cluster removes either by itself.
 */
public final class OutcomeUnknownException extends SemaException {
    private static final long serialVersionUID = 1;

    /** Creates an exception for the given lock. */
    public OutcomeUnknownException(String message, String lockName) {
        super(message, lockName);
    }
}
