package io.github.semanode;

import org.jspecify.annotations.Nullable;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * A Spring transaction in which blocks run. It rejects a block whose writes would be committed after the release, so
 * that the next holder could read old data. It needs {@code spring-tx} on the class path.
 *
 * <p>Keeping the lock until the commit instead would deadlock transactions that take a row lock after the block.
 */
final class EnclosingTransaction implements TransactionSynchronization {
    private long suspensions;
    private @Nullable InvalidRequestException rejection;

    private EnclosingTransaction() {}

    /** Runs the block, and rejects it at its end if only the lock protects its writes in the thread's transaction. */
    static <T extends @Nullable Object, E extends Exception> T call(NamedLock.Block<T, E> block, Hold hold)
            throws E, InterruptedException {
        boolean isExclusive = hold.options().claims().stream().anyMatch(Claim::isExclusive);
        if (!isExclusive || !canWrite()) {
            return block.call(hold);
        }
        EnclosingTransaction transaction = current();
        long suspensionsBefore = transaction.suspensions;
        T result = block.call(hold);
        boolean hadOwnTransaction = transaction.suspensions > suspensionsBefore;
        if (!hadOwnTransaction && !hold.mayBeFenced() && !hold.isDone()) {
            throw transaction.reject(hold);
        }
        return result;
    }

    private static boolean canWrite() {
        return TransactionSynchronizationManager.isActualTransactionActive()
                && TransactionSynchronizationManager.isSynchronizationActive()
                && !TransactionSynchronizationManager.isCurrentTransactionReadOnly();
    }

    /** All blocks of a transaction share one synchronization, because none can be unregistered. */
    private static EnclosingTransaction current() {
        for (TransactionSynchronization registered : TransactionSynchronizationManager.getSynchronizations()) {
            if (registered instanceof EnclosingTransaction transaction) {
                return transaction;
            }
        }
        EnclosingTransaction transaction = new EnclosingTransaction();
        TransactionSynchronizationManager.registerSynchronization(transaction);
        return transaction;
    }

    private InvalidRequestException reject(Hold hold) {
        String message = "lock " + Text.quote(hold.name()) + " would be released before the enclosing transaction"
                + " commits: use SemaTransactions.holdUntilCompletion, or lock outside the transaction. If the lock"
                + " does not protect the transaction's data, call hold.markDone() in the block";
        rejection = new InvalidRequestException(message, hold.name());
        return rejection;
    }

    /** Spring calls this before the work continues outside the transaction, as with REQUIRES_NEW. */
    @Override
    public void suspend() {
        suspensions++;
    }

    /** Rolls the transaction back even if the program has caught the rejection. */
    @Override
    public void beforeCommit(boolean readOnly) {
        if (rejection != null) {
            throw rejection;
        }
    }
}
