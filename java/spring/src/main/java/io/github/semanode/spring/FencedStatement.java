package io.github.semanode.spring;

import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import org.jspecify.annotations.Nullable;

/** Passes the executions of a statement through its {@link FencedConnection}. */
final class FencedStatement extends JdbcProxy {
    /** An updatable result, which writes without a statement. */
    private final class UpdatableRows extends JdbcProxy {
        UpdatableRows(ResultSet rows) {
            super(rows);
        }

        @Override
        @Nullable
        Object intercept(String method, Object[] arguments, Work forward) throws Throwable {
            return switch (method) {
                case "insertRow", "updateRow", "deleteRow" -> connection.execute(statement, forward);
                case "getStatement" -> FencedStatement.this.proxy();
                default -> forward.call();
            };
        }
    }

    private final FencedConnection connection;
    private final Statement statement;

    FencedStatement(FencedConnection connection, Statement statement) {
        super(statement);
        this.connection = connection;
        this.statement = statement;
    }

    @Override
    @Nullable
    Object intercept(String method, Object[] arguments, Work forward) throws Throwable {
        Object result = method.startsWith("execute") ? connection.execute(statement, forward) : forward.call();
        if (method.equals("getConnection")) {
            return connection.proxy();
        }
        return result instanceof ResultSet rows ? fence(rows) : result;
    }

    private Object fence(ResultSet rows) throws SQLException {
        boolean isUpdatable = statement.getResultSetConcurrency() == ResultSet.CONCUR_UPDATABLE;
        return isUpdatable ? new UpdatableRows(rows).proxy() : rows;
    }
}
