import io.github.semanode.Fence;
import io.github.semanode.Hold;
import io.github.semanode.NamedLock;
import io.github.semanode.Sema;
import io.github.semanode.StaleTokenException;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;
import java.util.function.LongUnaryOperator;
import javax.sql.DataSource;

/**
 * Holds one lock across two short JDBC transactions, and no connection between them. Create the table sema_fence once,
 * with the SQL in {@link Fence#POSTGRES_SCHEMA} or {@link Fence#MYSQL_SCHEMA}.
 */
class SlowWork {
    /**
     * Adds interest to an account. {@code fetchInterest} stands for your slow call.
     *
     * <p>Give that call its own timeout, because a loss does not interrupt it. This method uses {@code acquire} instead
     * of {@code run}, whose interrupt can leave the outcome of a commit unknown on a virtual thread. The token check
     * cannot undo the call, so if it has an effect, such as a payment, give it an idempotency key.
     *
     * @throws StaleTokenException if a later holder has read or written in the meantime. Nothing is written then. To
     *     retry, call this method again, which acquires the lock and reads the new balance.
     */
    static void addInterest(Sema sema, DataSource db, long account, LongUnaryOperator fetchInterest)
            throws SQLException, InterruptedException {
        NamedLock lock = sema.lock("account/" + account)
                .waitLimit(Duration.ofSeconds(10))
                .atMost(Duration.ofMinutes(1));
        try (Hold hold = lock.acquire()) {
            // The read commits the token. Otherwise an earlier holder could write after it, and lose its update.
            long balance = fenced(db, hold, tx -> readBalance(tx, account));
            hold.check(); // skips the slow call if the lock is already lost
            long interest = fetchInterest.applyAsLong(balance);
            fenced(db, hold, tx -> writeBalance(tx, account, balance + interest));
            hold.markDone(); // a loss after the commit is not a failure
        }
    }

    interface Work<T> {
        T run(Connection tx) throws SQLException;
    }

    /** Commits the work in a transaction that begins with the token check. */
    static <T> T fenced(DataSource db, Hold hold, Work<T> work) throws SQLException {
        try (Connection tx = db.getConnection()) {
            tx.setAutoCommit(false);
            try {
                Fence.advance(tx, hold);
                T result = work.run(tx);
                tx.commit();
                return result;
            } catch (SQLException | RuntimeException e) {
                try {
                    tx.rollback();
                } catch (SQLException rollbackFailure) {
                    e.addSuppressed(rollbackFailure);
                }
                throw e;
            }
        }
    }

    static long readBalance(Connection tx, long account) throws SQLException {
        try (PreparedStatement read = tx.prepareStatement("SELECT balance FROM account WHERE id = ?")) {
            read.setLong(1, account);
            ResultSet row = read.executeQuery();
            if (!row.next()) {
                throw new SQLException("account " + account + " does not exist");
            }
            return row.getLong("balance");
        }
    }

    static int writeBalance(Connection tx, long account, long balance) throws SQLException {
        try (PreparedStatement write = tx.prepareStatement("UPDATE account SET balance = ? WHERE id = ?")) {
            write.setLong(1, balance);
            write.setLong(2, account);
            return write.executeUpdate();
        }
    }
}
