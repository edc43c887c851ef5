package io.github.semanode;

import io.github.semanode.internal.runtime.Text;

/** The client was closed before the call had a result. */
public final class ClientClosedException extends SemaException {
    private static final long serialVersionUID = 1;

    /** Creates an exception for the given lock. */
    public ClientClosedException(String lockName) {
        super("cannot acquire lock " + Text.quote(lockName) + ": the client was closed", lockName);
    }

    /** Creates an exception with another message. */
    public ClientClosedException(String message, String lockName) {
        super(message, lockName);
    }
}
