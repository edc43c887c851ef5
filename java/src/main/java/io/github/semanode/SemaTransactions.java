package io.github.semanode;

import io.github.semanode.internal.runtime.Log;
import io.github.semanode.internal.runtime.Text;
import java.util.List;
import java.util.Objects;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Holds a lock for the rest of a Spring transaction. It needs {@code spring-tx} on the class path.
 *
 * <p>A transaction also {@linkplain NamedLock#ignoreTransaction keeps} an exclusive lock that is released in it, but
 * does not roll back if that lock is then lost.
 */
public final class SemaTransactions {
    private SemaTransactions() {}

    /**
     * Acquires the lock as {@link NamedLock#acquire} does, and releases it after the current transaction has committed
     * or rolled back. Call it before the transaction's first read, and do not close the result. A further call in the
     * same transaction returns the same hold. The transaction keeps its database connection while it waits, so prefer
     * to acquire the lock before the transaction begins.
     *
     * <p>If {@link Hold#check} fails before the commit, the transaction rolls back with that exception. The check and
     * the commit are not atomic, so only fencing with {@link Hold#token} rules out a commit after a loss. A lock
     * that is acquired during the commit, as by a {@code BEFORE_COMMIT} listener, is not checked. With several
     * transaction managers, the current transaction is the one that began last on this thread.
     *
     * @throws IllegalTransactionStateException if the thread has no active transaction
     * @throws InvalidRequestException if the thread would wait for itself, because a suspended transaction holds one of
     *     the lock's names, or because this transaction holds only a part of the lock
     * @throws SemaException if the thread is interrupted, whose interrupt status then stays set. Spring would commit
     *     after a checked exception.
     */
    public static Hold holdUntilCompletion(NamedLock lock) {
        Objects.requireNonNull(lock, "lock");
        requireTransaction(lock);
        ThreadHolds holds = lock.threadHolds();
        for (Claim claim : lock.options().claims()) {
            List<ThreadHolds.Entry> earlier = holds.find(ThreadHolds.Scope.TRANSACTION, claim.name());
            if (!earlier.isEmpty()) {
                return reuse(earlier.getFirst().hold, lock);
            }
        }
        Hold hold = acquire(lock);
        hold.managedBy("a transaction");
        ThreadHolds.Entry entry = holds.add(ThreadHolds.Scope.TRANSACTION, hold);
        TransactionSynchronizationManager.registerSynchronization(new ReleaseAfterCompletion(holds, entry));
        TransactionSynchronizationManager.registerSynchronization(new CheckBeforeCommit(hold));
        return hold;
    }

    private static void requireTransaction(NamedLock lock) {
        boolean active = TransactionSynchronizationManager.isActualTransactionActive()
                && TransactionSynchronizationManager.isSynchronizationActive();
        if (!active) {
            throw new IllegalTransactionStateException(describe(
                    lock, "this thread has no active transaction: use @Transactional or a TransactionTemplate"));
        }
    }

    /** Two transactions never share a hold, because neither would see the other's writes. */
    private static Hold reuse(Hold hold, NamedLock lock) {
        if (!TransactionSynchronizationManager.getSynchronizations().contains(new CheckBeforeCommit(hold))) {
            String reason =
                    "a suspended transaction of this thread holds it: join that one instead of using REQUIRES_NEW";
            throw new InvalidRequestException(describe(lock, reason), lock.name());
        }
        if (!hold.options().covers(lock.options())) {
            String reason = "this transaction holds it in a weaker mode or with other names: acquire all of it at once";
            throw new InvalidRequestException(describe(lock, reason), lock.name());
        }
        hold.check();
        return hold;
    }

    private static Hold acquire(NamedLock lock) {
        try {
            return lock.acquire();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new SemaException(describe(lock, "interrupted"), e);
        }
    }

    private static String describe(NamedLock lock, String reason) {
        return "cannot acquire lock " + Text.quote(lock.name()) + ": " + reason;
    }

    /** Has the lowest precedence, which is the default, so that the check is as close to the commit as possible. */
    private record CheckBeforeCommit(Hold hold) implements TransactionSynchronization {
        @Override
        public void beforeCommit(boolean readOnly) {
            hold.check();
        }
    }

    /** Has the highest precedence, so that a listener of the completion can acquire the lock again. */
    private record ReleaseAfterCompletion(ThreadHolds holds, ThreadHolds.Entry entry)
            implements TransactionSynchronization {
        @Override
        public int getOrder() {
            return HIGHEST_PRECEDENCE;
        }

        @Override
        public void afterCompletion(int status) {
            holds.remove(entry);
            try {
                entry.hold.close();
            } catch (LockLostException loss) {
                if (status != STATUS_ROLLED_BACK) {
                    Log.warn("a transaction may have committed after the loss of its lock", loss);
                }
            }
        }
    }
}
