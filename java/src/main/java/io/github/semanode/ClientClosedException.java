package io.github.semanode;

/** The client was closed before the lock was granted. */
public final class ClientClosedException extends SemaException {
    private static final long serialVersionUID = 1;

    ClientClosedException(String lockName) {
        super("cannot acquire lock " + Text.quote(lockName) + ": the client was closed", lockName);
    }
}
