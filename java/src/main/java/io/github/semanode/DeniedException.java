package io.github.semanode;

/** The client lacks a permission. */
public final class DeniedException extends SemaException {
    private static final long serialVersionUID = 1;

    /** Creates an exception for the given lock. */
    public DeniedException(String message, String lockName) {
        super(message, lockName);
    }
}
