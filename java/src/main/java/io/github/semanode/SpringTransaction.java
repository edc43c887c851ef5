package io.github.semanode;

import org.jspecify.annotations.Nullable;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Connects an {@link EnclosingTransaction} to Spring. It needs {@code spring-tx} on the class path. */
final class SpringTransaction implements TransactionSynchronization {
    private final EnclosingTransaction transaction = new EnclosingTransaction();

    private SpringTransaction() {}

    /** Returns the current thread's transaction if it can write. Spring lists only that one's synchronizations. */
    static @Nullable EnclosingTransaction current() {
        boolean canWrite = TransactionSynchronizationManager.isActualTransactionActive()
                && TransactionSynchronizationManager.isSynchronizationActive()
                && !TransactionSynchronizationManager.isCurrentTransactionReadOnly();
        if (!canWrite) {
            return null;
        }
        for (TransactionSynchronization registered : TransactionSynchronizationManager.getSynchronizations()) {
            if (registered instanceof SpringTransaction existing) {
                return existing.transaction;
            }
        }
        SpringTransaction created = new SpringTransaction();
        TransactionSynchronizationManager.registerSynchronization(created);
        return created.transaction;
    }

    /** The program's own callbacks run later, and so find the locks free. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public void savepoint(Object savepoint) {
        transaction.recordSavepoint(savepoint);
    }

    @Override
    public void savepointRollback(Object savepoint) {
        transaction.recordRollbackTo(savepoint);
    }

    @Override
    public void afterCommit() {
        transaction.end(/* mayHaveCommitted= */ true);
    }

    @Override
    public void afterCompletion(int status) {
        transaction.end(/* mayHaveCommitted= */ status != STATUS_ROLLED_BACK);
    }
}
