package io.github.semanode;

import io.github.semanode.internal.runtime.Text;

/** The database has a higher token than the lock's. Roll back, and acquire the lock again before a retry. */
public final class StaleTokenException extends LockLostException {
    private static final long serialVersionUID = 1;

    /** The token of the lock. */
    private final long token;
    /** The higher token in the database. */
    private final long storedToken;

    /** Creates an exception for the given lock. */
    public StaleTokenException(String lockName, long token, long storedToken) {
        super(message(lockName, token, storedToken), lockName);
        this.token = token;
        this.storedToken = storedToken;
    }

    /** Returns the token of the lock. */
    public long token() {
        return token;
    }

    /** Returns the higher token in the database. */
    public long storedToken() {
        return storedToken;
    }

    private static String message(String lockName, long token, long storedToken) {
        return "token " + token + " of lock " + Text.quote(lockName) + " is stale, because sema_fence has token "
                + storedToken + ". Another client has since acquired the lock: roll back, and acquire it again. If new"
                + " tokens are also rejected, see docs/troubleshooting.md#stale-tokens";
    }
}
