package io.github.semanode;

/** The cluster requires a valid client certificate or access token. */
public final class UnauthenticatedException extends SemaException {
    private static final long serialVersionUID = 1;

    /** Creates an exception for the given lock. */
    public UnauthenticatedException(String message, String lockName) {
        super(message, lockName);
    }
}
