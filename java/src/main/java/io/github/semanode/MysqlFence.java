package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.semanode.internal.runtime.Text;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;

/**
 * The token check in MySQL and MariaDB. Its statements are those of the Go package fence.
 *
 * <p>They take the name in hexadecimal, so that the connection's character set cannot change it. None depends on the
 * number of affected rows, whose meaning varies with the connection's flags.
 */
final class MysqlFence {
    /** Leaves an existing row unchanged, because a transaction sees its own changes even in an old snapshot. */
    private static final String LOCK_ROW =
            "INSERT INTO sema_fence (resource, token) VALUES (UNHEX(?), ?) ON DUPLICATE KEY UPDATE token = token";

    private static final String READ_LATEST =
            "SELECT token, version FROM sema_fence WHERE resource = UNHEX(?) FOR UPDATE";
    private static final String READ_SNAPSHOT = "SELECT version FROM sema_fence WHERE resource = UNHEX(?)";
    private static final String STORE_TOKEN =
            "UPDATE sema_fence SET token = ?, version = version + 1 WHERE resource = UNHEX(?)";

    private static final int NO_SUCH_TABLE = 1146;
    private static final int LOCK_WAIT_TIMEOUT = 1205;
    private static final int NO_SUCH_SAVEPOINT = 1305;

    private final Statements statements;
    private final long token;

    MysqlFence(Statements statements, long token) {
        this.statements = statements;
        this.token = token;
    }

    /**
     * At REPEATABLE READ, the first plain SELECT takes the snapshot that all later ones read, so every row is locked
     * before it. If the snapshot then differs from the locked rows, the caller took it before another fenced commit.
     */
    void advance(List<String> names) throws SQLException {
        requireTransaction();
        Map<String, Long> versions = new HashMap<>();
        for (String name : names) {
            versions.put(name, lockRow(name));
        }
        for (String name : names) {
            List<Long> visible = statements.queryRow(READ_SNAPSHOT, hex(name));
            if (!visible.contains(versions.get(name))) {
                throw new OldSnapshotException(name);
            }
        }
        for (String name : names) {
            statements.update(STORE_TOKEN, token, hex(name));
        }
    }

    /**
     * Probes the server with a savepoint, which lasts only as long as its transaction and takes no snapshot. The
     * driver's auto-commit flag does not show a transaction that a statement began or ended.
     */
    private void requireTransaction() throws SQLException {
        statements.execute("SAVEPOINT sema_fence_check");
        try {
            statements.execute("RELEASE SAVEPOINT sema_fence_check");
        } catch (SQLException e) {
            if (e.getErrorCode() == NO_SUCH_SAVEPOINT) {
                throw Fence.noTransaction();
            }
            throw e;
        }
    }

    /** Creates or locks the row of a name, checks the token, and returns the row's latest version. */
    private long lockRow(String name) throws SQLException {
        try {
            statements.update(LOCK_ROW, hex(name), token);
        } catch (SQLException e) {
            if (e.getErrorCode() == NO_SUCH_TABLE) {
                throw Fence.missingTable("database", "MYSQL_SCHEMA", e);
            }
            throw e.getErrorCode() == LOCK_WAIT_TIMEOUT ? lockWaitTimeout(name, e) : e;
        }
        List<Long> latest = statements.queryRow(READ_LATEST, hex(name));
        long storedToken = latest.getFirst();
        if (storedToken > token) {
            throw new StaleTokenException(name, token, storedToken);
        }
        return latest.get(1);
    }

    /** Adds the likely cause. It keeps the codes, by which frameworks decide whether to retry. */
    private static SQLException lockWaitTimeout(String name, SQLException cause) {
        String message = "Fence.advance timed out waiting for the row of lock " + Text.quote(name) + " in sema_fence,"
                + " probably because an earlier holder is paused in its transaction: roll back and retry, and end that"
                + " holder's session if it stays in information_schema.innodb_trx";
        return new SQLException(message, cause.getSQLState(), cause.getErrorCode(), cause);
    }

    private static String hex(String name) {
        return HexFormat.of().formatHex(name.getBytes(UTF_8));
    }
}
