package io.github.semanode;

import java.util.Optional;

/** The lock was busy for the whole wait. For a multi-lock, {@link #lockName} is the name that was busy. */
public final class LockHeldException extends SemaException {
    private static final long serialVersionUID = 1;

    /** The holder's owner, or empty if it is unknown. */
    private final String holder;
    /** The number of waiters. */
    private final int waiting;

    /** Creates an exception for the given lock. {@code holder} is empty if it is unknown. */
    public LockHeldException(String lockName, String holder, int waiting) {
        this(lockName, holder, waiting, "");
    }

    LockHeldException(String lockName, String holder, int waiting, String suffix) {
        super(
                "lock " + Text.quote(lockName) + " is held" + (holder.isEmpty() ? "" : " by " + holder) + suffix,
                lockName);
        this.holder = holder;
        this.waiting = waiting;
    }

    /** Returns the owner that held the lock when the request arrived, unless the client may not read it. */
    public Optional<String> holder() {
        return holder.isEmpty() ? Optional.empty() : Optional.of(holder);
    }

    /** Returns the number of waiters at that time. */
    public int waiting() {
        return waiting;
    }
}
