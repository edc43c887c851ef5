package io.github.semanode;

import java.time.Instant;
import java.util.List;

/**
 * The state of one name, as {@link Sema#get} returns it. It can change at any time, so it never proves that a lock is
 * held or free.
 *
 * @param holders the holders whose locks have not expired, oldest first
 * @param waiting the number of waiters
 */
public record LockState(List<Holder> holders, int waiting) {
    /**
     * A holder of a lock, as other clients see it.
     *
     * @param owner the label that describes the holder
     * @param token the fencing token of its grant
     * @param createdAt the time of the grant on the leader's wall clock
     * @param finished whether the holder has released the lock, which stays held for its minimum hold time
     */
    public record Holder(String owner, long token, Instant createdAt, boolean finished) {}

    /** Creates a state with an immutable copy of the holders. */
    public LockState {
        holders = List.copyOf(holders);
    }
}
