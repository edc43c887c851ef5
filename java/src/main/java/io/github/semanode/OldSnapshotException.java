package io.github.semanode;

import io.github.semanode.internal.runtime.Text;

/**
 * A MySQL or MariaDB transaction would read data from before the last fenced commit. The token is still valid: roll
 * back, and retry with {@link Fence#advance} as the first statement.
 */
public final class OldSnapshotException extends SemaException {
    private static final long serialVersionUID = 1;

    /** Creates an exception for the given lock. */
    public OldSnapshotException(String lockName) {
        super(
                "the transaction's snapshot is older than the last commit under lock " + Text.quote(lockName)
                        + ", so its reads would be stale: roll back and retry, with Fence.advance as the first"
                        + " statement of the transaction",
                lockName);
    }
}
