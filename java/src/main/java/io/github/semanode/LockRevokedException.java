package io.github.semanode;

/** The lock was revoked or has reached its maximum hold time. Stop the work, and then release the lock. */
public final class LockRevokedException extends LockLostException {
    /** Why the cluster stops renewing a lock. */
    public enum Reason {
        /** An operator or another client has revoked it. */
        REVOKED,
        /** Its maximum hold time has passed. */
        MAXIMUM,
    }

    private static final long serialVersionUID = 1;

    /** Why the cluster stops renewing the lock. */
    private final Reason reason;

    /** Creates an exception for the given lock. */
    public LockRevokedException(String message, String lockName, Reason reason) {
        super(message, lockName);
        this.reason = reason;
    }

    /** Returns why the cluster stops renewing the lock. */
    public Reason reason() {
        return reason;
    }

    @Override
    LockLostException withMessage(String message) {
        return new LockRevokedException(message, lockName().orElseThrow(), reason);
    }
}
