package io.github.semanode;

import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;

import java.sql.SQLException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A balance that changes in Spring's transactions. It is 0 at first. */
interface Ledger {
    PlatformTransactionManager manager();

    /** Reads the balance and then writes the next value, so that it loses an update unless a lock protects it. */
    void deposit();

    /** Returns the committed balance. */
    long balance() throws SQLException;

    /** Checks the token in the current transaction. */
    void checkToken(Hold hold) throws SQLException;

    default void inTransaction(Background.Action work) {
        inTransaction(PROPAGATION_REQUIRED, work);
    }

    default void inTransaction(int propagation, Background.Action work) {
        TransactionTemplate template = new TransactionTemplate(manager());
        template.setPropagationBehavior(propagation);
        template.executeWithoutResult(status -> runUnchecked(work));
    }

    static void runUnchecked(Background.Action work) {
        try {
            work.run();
        } catch (RuntimeException e) {
            throw e;
        } catch (Exception e) {
            throw new AssertionError(e);
        }
    }
}
