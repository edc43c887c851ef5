package io.github.semanode;

/** No node completed the request in time. The request had no effect. */
public final class UnavailableException extends SemaException {
    private static final long serialVersionUID = 1;

    /** Creates an exception for the given lock. */
    public UnavailableException(String message, String lockName) {
        super(message, lockName);
    }
}
