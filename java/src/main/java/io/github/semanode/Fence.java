package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.semanode.internal.runtime.Text;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;

/**
 * Makes PostgreSQL, MySQL or MariaDB reject the transactions of a holder that has lost its lock. The clients of all
 * languages use the same table, so their programs fence each other. With JPA, use {@link JpaFence}.
 *
 * <pre>{@code
 * try (Hold hold = lock.acquire(); Connection connection = dataSource.getConnection()) {
 *     connection.setAutoCommit(false);
 *     try {
 *         Fence.advance(connection, hold);
 *         readAndWrite(connection);
 *         connection.commit();
 *         hold.markDone();
 *     } catch (SQLException | RuntimeException e) {
 *         connection.rollback();
 *         throw e;
 *     }
 * }
 * }</pre>
 */
public final class Fence {
    /** Creates the table in PostgreSQL, unless it exists. Deleting a row makes stale tokens valid again. */
    public static final String POSTGRES_SCHEMA = """
            CREATE TABLE IF NOT EXISTS sema_fence (
            \tresource text   PRIMARY KEY,
            \ttoken    bigint NOT NULL CHECK (token > 0)
            )""";

    /** Creates the table in MySQL or MariaDB, unless it exists. Deleting a row makes stale tokens valid again. */
    public static final String MYSQL_SCHEMA = """
            CREATE TABLE IF NOT EXISTS sema_fence (
            \tresource VARBINARY(512) PRIMARY KEY,
            \ttoken    BIGINT NOT NULL CHECK (token > 0),
            \tversion  BIGINT NOT NULL DEFAULT 0
            ) ENGINE = InnoDB""";

    private Fence() {}

    /**
     * Fences a transaction with an exclusive lock. Call it before any other statement of the transaction, and then read
     * and write in that transaction. Data that was read before the call must be read again. After any exception, the
     * caller must roll back.
     *
     * <p>It stores the token for each name of the lock in the table {@code sema_fence}, and locks those rows until the
     * transaction ends. The database alone decides, so a lock that was lost passes until a later holder has committed
     * its own token.
     *
     * <p>PostgreSQL ends the session if the transaction is then idle for 10 s, so that a paused holder cannot block the
     * next one. MySQL and MariaDB have no such limit.
     *
     * @param connection the connection that runs the transaction
     * @throws StaleTokenException if the table has a higher token
     * @throws OldSnapshotException if the transaction has read from MySQL or MariaDB before another fenced commit
     * @throws NotHeldException if the hold was closed
     * @throws InvalidRequestException if a name can have several holders, no transaction is open, the table is missing,
     *     or the database is not supported
     * @throws SQLException if a statement fails. Retry the transaction after a deadlock or a serialization failure.
     */
    public static void advance(Connection connection, Hold hold) throws SQLException {
        Objects.requireNonNull(connection, "connection");
        List<String> names = exclusiveNames(Objects.requireNonNull(hold, "hold"));
        requireOpen(hold);
        advance(connection, names, hold.token());
        hold.tokenChecked();
    }

    /** Fences a transaction with names that are already sorted. */
    static void advance(Connection connection, List<String> names, long token) throws SQLException {
        String product = connection.getMetaData().getDatabaseProductName();
        switch (product) {
            case "PostgreSQL" -> new PostgresFence(new Statements(connection), token).advance(names);
            case "MySQL", "MariaDB" -> new MysqlFence(new Statements(connection), token).advance(names);
            default ->
                throw new InvalidRequestException("Fence.advance supports PostgreSQL, MySQL and MariaDB, not " + product
                        + ": check the token with your own statements (see docs/guides/fencing.md)");
        }
    }

    static InvalidRequestException noTransaction() {
        return new InvalidRequestException("Fence.advance cannot protect later statements, because the connection has"
                + " no open transaction: call setAutoCommit(false) first. In a Spring transaction, get the connection"
                + " from JdbcTemplate.execute or DataSourceUtils.getConnection");
    }

    static InvalidRequestException missingTable(String setting, String schema, SQLException cause) {
        InvalidRequestException missing = new InvalidRequestException(
                "Fence.advance cannot find the table sema_fence in the connection's " + setting + ": correct that"
                        + " setting if the table is elsewhere, because all writers must use one table. Otherwise,"
                        + " create it by running the SQL in Fence." + schema);
        missing.initCause(cause);
        return missing;
    }

    /** Returns the names in the order in which every client locks their rows. That of String differs, being UTF-16. */
    private static List<String> exclusiveNames(Hold hold) {
        List<String> names = new ArrayList<>();
        for (Claim claim : hold.options().claims()) {
            if (!claim.isExclusive()) {
                throw new InvalidRequestException(
                        "Fence.advance cannot protect lock " + Text.quote(claim.name()) + ", which can have several"
                                + " holders: acquire it without shared and permits, or use a fence for several holders"
                                + " (see docs/guides/fencing-shared.md)",
                        claim.name());
            }
            names.add(claim.name());
        }
        names.sort(Comparator.comparing(name -> name.getBytes(UTF_8), Arrays::compareUnsigned));
        return names;
    }

    private static void requireOpen(Hold hold) {
        if (!hold.isClosed()) {
            return;
        }
        LockLostException loss = hold.stopException();
        if (loss != null) {
            throw loss; // for example, ShedLock's provider has released the lock of a job that ran for too long
        }
        throw new NotHeldException(
                "lock " + Text.quote(hold.name()) + " was released: finish the transaction before closing the hold",
                hold.name());
    }
}
