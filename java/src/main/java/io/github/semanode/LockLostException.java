package io.github.semanode;

/** The work must stop: its lock was lost or may have been lost, its client is closing, or the work was canceled. */
public class LockLostException extends SemaException {
    private static final long serialVersionUID = 1;

    /** Creates an exception for the given lock. */
    public LockLostException(String message, String lockName) {
        super(message, lockName);
    }

    /** Returns an exception for the same loss with another message. */
    LockLostException withMessage(String message) {
        return new LockLostException(message, lockName().orElseThrow());
    }
}
