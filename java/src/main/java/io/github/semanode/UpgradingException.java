package io.github.semanode;

/** A node runs a version that does not support the request yet. */
public final class UpgradingException extends SemaException {
    private static final long serialVersionUID = 1;

    /** Creates an exception for the given lock. */
    public UpgradingException(String message, String lockName) {
        super(message, lockName);
    }
}
