package io.github.semanode;

import java.sql.SQLException;
import java.util.List;

/** The token check in PostgreSQL. Its statements are those of the Go package fence. */
final class PostgresFence {
    /**
     * Sets the transaction's idle timeout to 10 s, unless a lower one is set. A setting of 0 means no limit. The view
     * pg_settings has the value without a unit, but reading it costs more than the rest of the check.
     */
    private static final String LIMIT_IDLE = """
            SELECT set_config(name, LEAST(NULLIF(seconds * 1000, 0), 10000)::bigint::text, true)
            FROM CAST('idle_in_transaction_session_timeout' AS text) AS name,
                 date_part('epoch', current_setting(name)::interval) AS seconds""";

    /** Fails outside a transaction. It takes only the table lock that the upsert takes anyway. */
    private static final String REQUIRE_TRANSACTION = "LOCK TABLE sema_fence IN ROW EXCLUSIVE MODE";

    /**
     * Locks the row until the transaction ends, even if the WHERE clause is false. An equal token also updates the row,
     * so that a transaction with an older snapshot gets a serialization failure.
     */
    private static final String ADVANCE = """
            INSERT INTO sema_fence AS f (resource, token) VALUES (?, ?)
            ON CONFLICT (resource) DO UPDATE SET token = excluded.token
            WHERE f.token <= excluded.token""";

    private static final String READ_TOKEN = "SELECT token FROM sema_fence WHERE resource = ?";

    private static final String NO_ACTIVE_TRANSACTION = "25P01";
    private static final String UNDEFINED_TABLE = "42P01";

    private final Statements statements;
    private final long token;

    PostgresFence(Statements statements, long token) {
        this.statements = statements;
        this.token = token;
    }

    void advance(List<String> names) throws SQLException {
        statements.execute(LIMIT_IDLE);
        requireTransactionAndTable();
        for (String name : names) {
            if (statements.update(ADVANCE, name, token) != 1) {
                long storedToken = statements.queryRow(READ_TOKEN, name).getFirst();
                throw new StaleTokenException(name, token, storedToken);
            }
        }
    }

    private void requireTransactionAndTable() throws SQLException {
        try {
            statements.execute(REQUIRE_TRANSACTION);
        } catch (SQLException e) {
            if (NO_ACTIVE_TRANSACTION.equals(e.getSQLState())) {
                throw Fence.noTransaction();
            }
            if (UNDEFINED_TABLE.equals(e.getSQLState())) {
                throw Fence.missingTable("search_path", "POSTGRES_SCHEMA", e);
            }
            throw e;
        }
    }
}
