package io.github.semanode;

/** The hold was already closed or detached. */
public final class NotHeldException extends SemaException {
    private static final long serialVersionUID = 1;

    /** Creates an exception for the given lock. */
    public NotHeldException(String message, String lockName) {
        super(message, lockName);
    }
}
