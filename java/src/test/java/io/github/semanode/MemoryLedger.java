package io.github.semanode;

import java.util.concurrent.atomic.AtomicLong;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.SavepointManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** A ledger that needs no database. Its transactions read committed data, and lock nothing. */
@SuppressWarnings("serial") // Spring's base class is serializable
final class MemoryLedger extends AbstractPlatformTransactionManager implements Ledger {
    /** The uncommitted balance, or 0 if the transaction has not written. */
    private static final class Write {
        long balance;
    }

    private record Savepoint(long balance) {}

    /** Spring creates one of these for each scope, also for a nested one, so the state is in the thread's Write. */
    private final class Scope implements SavepointManager {
        @Override
        public Object createSavepoint() {
            return new Savepoint(currentWrite().balance);
        }

        @Override
        public void rollbackToSavepoint(Object savepoint) {
            currentWrite().balance = ((Savepoint) savepoint).balance();
        }

        @Override
        public void releaseSavepoint(Object savepoint) {}
    }

    private final AtomicLong committed = new AtomicLong();

    MemoryLedger() {
        setNestedTransactionAllowed(true);
    }

    @Override
    public PlatformTransactionManager manager() {
        return this;
    }

    @Override
    public void deposit() {
        Write write = currentWrite();
        long read = write.balance == 0 ? committed.get() : write.balance;
        write.balance = read + 1;
    }

    @Override
    public long balance() {
        return committed.get();
    }

    @Override
    public void checkToken(Hold hold) {
        hold.tokenChecked();
    }

    @Override
    protected Object doGetTransaction() {
        return new Scope();
    }

    @Override
    protected boolean isExistingTransaction(Object transaction) {
        return TransactionSynchronizationManager.hasResource(this);
    }

    @Override
    protected void doBegin(Object transaction, TransactionDefinition definition) {
        TransactionSynchronizationManager.bindResource(this, new Write());
    }

    @Override
    protected Object doSuspend(Object transaction) {
        return TransactionSynchronizationManager.unbindResource(this);
    }

    @Override
    protected void doResume(Object transaction, Object suspended) {
        TransactionSynchronizationManager.bindResource(this, suspended);
    }

    @Override
    protected void doCommit(DefaultTransactionStatus status) {
        long written = currentWrite().balance;
        if (written != 0) {
            committed.set(written);
        }
    }

    @Override
    protected void doRollback(DefaultTransactionStatus status) {}

    @Override
    protected void doCleanupAfterCompletion(Object transaction) {
        TransactionSynchronizationManager.unbindResource(this);
    }

    private Write currentWrite() {
        return (Write) TransactionSynchronizationManager.getResource(this);
    }
}
