package io.github.semanode.spring;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Runs each statement under a fenced lock in a transaction that has checked that lock's token. */
final class FencedConnection extends JdbcProxy {
    private final Connection connection;
    /** Set from the first check until the transaction ends. Another thread can abort the connection. */
    private volatile @Nullable CheckedTransaction transaction;

    FencedConnection(Connection connection) {
        super(connection);
        this.connection = connection;
    }

    @Override
    @Nullable
    Object intercept(String method, Object[] arguments, Work forward) throws Throwable {
        return switch (method) {
            case "commit" -> commit(forward);
            case "setAutoCommit" -> (boolean) arguments[0] ? commit(forward) : forward.call();
            case "rollback" -> arguments.length == 0 ? end(forward) : invalidate(forward);
            case "setReadOnly" -> invalidate(forward);
            case "close", "abort" -> end(forward);
            case "createStatement", "prepareStatement", "prepareCall" ->
                forward.call() instanceof Statement statement ? new FencedStatement(this, statement).proxy() : null;
            default -> forward.call();
        };
    }

    /** Checks the tokens that the open transaction has not checked yet. It may then be idle as long as they are valid. */
    void checkTokens() throws SQLException {
        List<HeldLock> locks = CheckedTransaction.locksToCheck();
        for (HeldLock lock : locks) {
            transaction().check(lock, lock.atMost());
        }
    }

    boolean hasCheckedTransaction() {
        return transaction != null;
    }

    /** Undoes the effect of a token check by other code on the idle limit. */
    void restoreIdleLimit() throws SQLException {
        transaction().applyIdleLimit();
    }

    /** Runs the execution of a statement, which may write. */
    @Nullable
    Object execute(Statement statement, Work execution) throws Throwable {
        try {
            List<HeldLock> locks = CheckedTransaction.locksToCheck();
            if (locks.isEmpty()) {
                return execution.call();
            }
            if (connection.getAutoCommit()) {
                return executeAlone(statement, locks, execution);
            }
            checkTokens();
            return execution.call();
        } catch (SQLException e) {
            if (CheckedTransaction.isRollback(e)) {
                forgetChecks(); // after a deadlock, MySQL continues in a new transaction
            }
            throw e;
        }
    }

    /** Gives a statement that would commit by itself a transaction with the checks. */
    private @Nullable Object executeAlone(Statement statement, List<HeldLock> locks, Work execution) throws Throwable {
        int fetchSize = statement.getFetchSize();
        statement.setFetchSize(0); // the commit would close a cursor
        connection.setAutoCommit(false);
        try (AutoCloseable _ = () -> restore(statement, fetchSize)) {
            try {
                for (HeldLock lock : locks) {
                    transaction().check(lock, Duration.ZERO);
                }
                Object result = execution.call();
                commit(() -> {
                    connection.commit();
                    return null;
                });
                return result;
            } catch (Throwable e) {
                rollBack(e);
                throw e;
            }
        }
    }

    private void restore(Statement statement, int fetchSize) throws SQLException {
        connection.setAutoCommit(true);
        statement.setFetchSize(fetchSize);
    }

    private @Nullable Object commit(Work forward) throws Throwable {
        CheckedTransaction current = transaction;
        try {
            if (current != null) {
                current.beforeCommit();
            }
        } catch (SQLException | RuntimeException e) {
            rollBack(e);
            throw e;
        }
        return end(forward);
    }

    private void rollBack(Throwable reason) {
        forgetTransaction();
        try {
            connection.rollback();
        } catch (SQLException e) {
            reason.addSuppressed(e);
        }
    }

    /** Runs a call after which the transaction continues, but needs its checks again. */
    private @Nullable Object invalidate(Work forward) throws Throwable {
        forgetChecks();
        return forward.call();
    }

    private @Nullable Object end(Work forward) throws Throwable {
        forgetTransaction();
        return forward.call();
    }

    private CheckedTransaction transaction() {
        CheckedTransaction current = transaction;
        if (current == null) {
            current = CheckedTransaction.open(connection);
            transaction = current;
        }
        return current;
    }

    private void forgetChecks() {
        CheckedTransaction current = transaction;
        if (current != null) {
            current.forgetChecks();
        }
    }

    private void forgetTransaction() {
        CheckedTransaction current = transaction;
        transaction = null;
        if (current != null) {
            current.end();
        }
    }
}
