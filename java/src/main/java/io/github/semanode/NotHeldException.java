package io.github.semanode;

/** The hold was already closed. */
public final class NotHeldException extends SemaException {
    private static final long serialVersionUID = 1;

    NotHeldException(String message, String lockName) {
        super(message, lockName);
    }
}
