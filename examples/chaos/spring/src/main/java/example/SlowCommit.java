package example;

import org.springframework.transaction.support.TransactionSynchronization;

/**
 * Waits between the last check of the lock and the commit. Only a pause in that interval can lose an update, so this
 * makes a rare failure frequent.
 */
final class SlowCommit implements TransactionSynchronization {
    @Override
    public void beforeCompletion() {
        try {
            Thread.sleep(500);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}
