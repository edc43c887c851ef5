package io.github.semanode;

/** The work must stop: the lock was lost or may have been lost, or its holder was asked to release it. */
public class LockLostException extends SemaException {
    private static final long serialVersionUID = 1;

    LockLostException(String message, String lockName) {
        super(message, lockName);
    }
}
