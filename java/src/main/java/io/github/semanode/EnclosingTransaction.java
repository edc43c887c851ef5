package io.github.semanode;

import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * A Spring transaction that can write. It keeps the exclusive locks that are released in it until it ends, because
 * their next holders would otherwise read old data. It never fails the transaction, since a rollback cannot undo the
 * work's calls to other services.
 *
 * <p>This class loads without Spring. It is safe for concurrent use, because JTA can end a transaction on any thread.
 */
final class EnclosingTransaction {
    private static final boolean HAS_SPRING = hasSpring();

    // Guarded by this.
    private final Map<ThreadHolds.Entry, KeptLock> kept = new LinkedHashMap<>();
    /**
     * The grants whose token this transaction has checked, with the number of savepoints before that check. The next
     * holder's check waits for the transaction's end.
     */
    private final Map<Renewer, Integer> fenced = new HashMap<>();
    /** The savepoints since this object was created, numbered from 1. */
    private final IdentityHashMap<Object, Integer> savepoints = new IdentityHashMap<>();

    private boolean ended;

    /** Returns the current thread's transaction, unless it has none, or one that is read-only or has committed. */
    static @Nullable EnclosingTransaction current() {
        EnclosingTransaction transaction = HAS_SPRING ? SpringTransaction.current() : null;
        return transaction == null || transaction.hasEnded() ? null : transaction;
    }

    /** Keeps the lock of an open hold. The hold's release then leaves the lock to this transaction. */
    synchronized KeptLock keep(ThreadHolds holds, Hold hold) {
        KeptLock lock = new KeptLock(this, holds, hold);
        kept.put(lock.entry(), lock);
        return lock;
    }

    /**
     * Returns a new hold of a kept lock if that satisfies the request. Otherwise, it releases the kept locks that block
     * the request and may give way to it, and returns null.
     */
    @Nullable
    Hold takeAgain(ThreadHolds holds, LockOptions wanted) {
        for (KeptLock lock : findBlockers(holds, wanted)) {
            if (lock.isInUse()) {
                continue;
            }
            boolean isReusable = lock.isReusableFor(wanted);
            if (isReusable && lock.covers(wanted)) {
                return lock.lend(wanted);
            }
            if (!isReusable || lock.isFenced()) {
                forget(lock);
                KeptLock.endAll(List.of(lock), /* logsLoss= */ true);
            }
        }
        return null;
    }

    synchronized void recordTokenCheck(Renewer grant) {
        fenced.putIfAbsent(grant, savepoints.size());
    }

    synchronized boolean hasCheckedToken(Renewer grant) {
        return fenced.containsKey(grant);
    }

    synchronized void recordSavepoint(Object savepoint) {
        savepoints.put(savepoint, savepoints.size() + 1);
    }

    /** Forgets the token checks that the rollback undoes. An unknown savepoint precedes all of them. */
    synchronized void recordRollbackTo(Object savepoint) {
        int number = savepoints.getOrDefault(savepoint, 0);
        fenced.values().removeIf(savepointsBefore -> savepointsBefore >= number);
    }

    /** Releases the kept locks, and waits for the cluster as {@link Hold#close} does. Further calls do nothing. */
    void end(boolean mayHaveCommitted) {
        List<KeptLock> locks;
        synchronized (this) {
            ended = true;
            locks = List.copyOf(kept.values());
            kept.clear();
        }
        KeptLock.endAll(locks, /* logsLoss= */ mayHaveCommitted);
    }

    private synchronized boolean hasEnded() {
        return ended;
    }

    /** Omits the locks of suspended transactions, whose writes this one cannot see. */
    private synchronized List<KeptLock> findBlockers(ThreadHolds holds, LockOptions wanted) {
        return wanted.claims().stream()
                .flatMap(claim -> holds.find(ThreadHolds.Scope.KEPT, claim.name()).stream())
                .distinct()
                .filter(entry -> entry.hold.options().conflictsWith(wanted))
                .filter(kept::containsKey)
                .map(kept::get)
                .toList();
    }

    private synchronized void forget(KeptLock lock) {
        kept.remove(lock.entry());
    }

    /** A search for the class file would find nothing on the module path or in a native image. */
    private static boolean hasSpring() {
        try {
            TransactionSynchronizationManager.isSynchronizationActive();
            return true;
        } catch (NoClassDefFoundError absent) {
            return false;
        }
    }
}
