package io.github.semanode;

import io.github.semanode.internal.runtime.Log;
import io.github.semanode.internal.runtime.Timeouts;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * A grant that an {@link EnclosingTransaction} keeps. One hold of the program at a time can use it too, and whichever
 * of the two ends last releases it. The program's threads and the loop share this object, and none of them waits in
 * its monitor.
 */
final class KeptLock {
    private final EnclosingTransaction transaction;
    private final ThreadHolds holds;
    /** The transaction's own hold, which has all names of the grant and no listeners. */
    private final Hold hold;

    private final ThreadHolds.Entry entry;

    // Guarded by this.
    /** The program's hold, until that is released. */
    private @Nullable Hold user;

    private boolean ended;
    /** The release of a program's hold has thrown or logged the loss. */
    private volatile boolean lossWasReported;

    KeptLock(EnclosingTransaction transaction, ThreadHolds holds, Hold user) {
        this.transaction = transaction;
        this.holds = holds;
        this.hold = new Hold(user.session(), user.renewer().options(), user.renewer());
        this.entry = holds.add(ThreadHolds.Scope.KEPT, hold);
        this.user = user;
    }

    /** Stops keeping the locks. It releases those that are not in use, concurrently, and waits for the cluster. */
    static void endAll(List<KeptLock> locks, boolean logsLoss) {
        List<Handoff> releases = new ArrayList<>();
        for (KeptLock lock : locks) {
            releases.add(lock.end());
        }
        for (Handoff release : releases) {
            release.awaitUninterruptibly();
            try {
                release.throwIfFailed();
            } catch (LockLostException loss) {
                if (logsLoss) {
                    Log.warn("the work is done, but before its transaction ended, " + loss.getMessage());
                }
            }
        }
    }

    ThreadHolds.Entry entry() {
        return entry;
    }

    synchronized boolean hasEnded() {
        return ended;
    }

    synchronized boolean isInUse() {
        return user != null;
    }

    boolean isFenced() {
        return transaction.hasCheckedToken(hold.renewer());
    }

    boolean covers(LockOptions wanted) {
        return hold.options().covers(wanted);
    }

    /**
     * Reports whether new work may begin under this grant. A throttle would admit two calls under one grant. Work that
     * gets less than half of its maximum hold time, or else of the grant's, would risk a cutoff.
     */
    boolean isReusableFor(LockOptions wanted) {
        boolean isThrottle = hold.options().atLeast() != 0 || wanted.atLeast() != 0;
        long atMost = wanted.atMost() == 0 ? hold.options().atMost() : wanted.atMost();
        long neededTime = atMost == 0 ? Timeouts.NEVER : atMost / 2;
        boolean hasEnoughTime = !hold.renewer().lease().reachesMaximumWithin(neededTime);
        return !hold.isLost() && !hold.isClosed() && !isThrottle && hasEnoughTime;
    }

    /**
     * Returns a new hold of the grant, or null if the transaction has ended.
     *
     * @throws SemaException if the work must not begin, as when the client is closing. The lock stays kept.
     */
    synchronized @Nullable Hold lend(LockOptions wanted) {
        if (ended) {
            return null;
        }
        SemaException error = hold.startException();
        if (error != null) {
            throw error;
        }
        Hold next = new Hold(hold.session(), wanted, hold.renewer());
        next.setKept(this);
        user = next;
        return next;
    }

    /** Ends the program's hold and leaves the lock held. It returns false if the transaction no longer keeps it. */
    synchronized boolean takeOver(Hold released) {
        if (ended || !released.equals(user)) {
            return false;
        }
        user = null;
        released.leaveLease();
        lossWasReported = released.isLost();
        return true;
    }

    /**
     * Renews the lock once, to find a forced release in time for a rollback, as the release would have. After a token
     * check, the database decides instead. Without a response, the lease decides.
     */
    void throwIfGone() {
        if (isFenced()) {
            return;
        }
        try {
            TokenCall.touch(hold.session(), hold.name(), hold.token(), Timeouts.CLEANUP)
                    .awaitGrant();
        } catch (SemaException e) {
            boolean isGone = e instanceof LockLostException && !(e instanceof LockRevokedException);
            if (isGone) {
                lossWasReported = true;
                hold.renewer().lease().end(Loss.GONE);
                throw Loss.GONE.toException(hold.name(), "");
            }
        }
    }

    /** Returns the outcome of the release, which fails with a loss that has not been reported yet. */
    private synchronized Handoff end() {
        ended = true;
        holds.remove(entry);
        Handoff release = new Handoff();
        if (user == null) {
            hold.release(loss -> release.complete(lossWasReported ? null : loss));
        } else {
            release.complete(null);
        }
        return release;
    }
}
