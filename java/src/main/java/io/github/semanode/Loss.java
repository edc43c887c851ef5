package io.github.semanode;

import io.github.semanode.internal.runtime.Text;

/** Why a holder must stop its work. */
enum Loss {
    LAPSED("could not be renewed in time"),
    GONE("expired or was released by force"),
    REPLACED("was lost: its token now belongs to another grant (the cluster was probably deleted and created again)"),
    ABANDONED("is no longer renewed, because its client was closed"),
    CLIENT_FAILED("is no longer renewed, because its client's I/O thread has failed"),
    REVOKED("was revoked"),
    MAXIMUM("has reached its maximum hold time"),
    /** The lock is still held and renewed. */
    CLOSING("must be released, because its client is closing"),
    /** The lock is still held and renewed. */
    CANCELED("must be released, because its work was canceled");

    private final String description;

    Loss(String description) {
        this.description = description;
    }

    /** Returns the exception for the holder. {@code detail} may be empty. */
    LockLostException toException(String lockName, String detail) {
        String message = "lock " + Text.quote(lockName) + " " + description + (detail.isEmpty() ? "" : ": " + detail);
        return switch (this) {
            case REVOKED -> new LockRevokedException(message, lockName, LockRevokedException.Reason.REVOKED);
            case MAXIMUM -> new LockRevokedException(message, lockName, LockRevokedException.Reason.MAXIMUM);
            default -> new LockLostException(message, lockName);
        };
    }
}
