package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import java.net.URI;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.DelegatingDataSource;

/** A new database with the table sema_fence and one account, on a server of .ci/with-databases. */
final class Database implements AutoCloseable {
    /** A server and a driver for it. */
    enum Server {
        POSTGRES("SEMA_TEST_POSTGRES", "postgresql"),
        MYSQL("SEMA_TEST_MYSQL", "mysql"),
        MARIADB("SEMA_TEST_MARIADB", "mariadb"),
        MYSQL_WITH_MARIADB_DRIVER("SEMA_TEST_MYSQL", "mariadb");

        private final String variable;
        private final String driver;

        Server(String variable, String driver) {
            this.variable = variable;
            this.driver = driver;
        }
    }

    static final String ACCOUNT = "account";

    private final Server server;
    private final URI address;
    private final String name = "sema_" + UUID.randomUUID().toString().replace("-", "");
    private final List<Connection> connections = new CopyOnWriteArrayList<>();
    private final Connection autoCommit;

    /** Skips the test if the server's variable is not set. */
    Database(Server server) throws SQLException {
        String url = System.getenv(server.variable);
        assumeTrue(url != null, server.variable + " is not set: run .ci/with-databases");
        this.server = server;
        address = URI.create(url);
        administer("CREATE DATABASE " + name);
        autoCommit = connect("");
        execute(schema());
        execute("CREATE TABLE account (balance bigint NOT NULL)");
        execute("INSERT INTO account VALUES (0)");
    }

    boolean isPostgres() {
        return server == Server.POSTGRES;
    }

    String schema() {
        return isPostgres() ? Fence.POSTGRES_SCHEMA : Fence.MYSQL_SCHEMA;
    }

    /** Returns the URL for programs in other languages. */
    String url() {
        return address.resolve("/" + name).toString();
    }

    /** Returns a connection in auto-commit mode, with options of the driver such as "a=1&b=2". */
    Connection connect(String options) throws SQLException {
        Connection connection = open("/" + name, options);
        connections.add(connection);
        return connection;
    }

    /** Returns a source of new connections in auto-commit mode. */
    DataSource dataSource() {
        return new DelegatingDataSource() {
            @Override
            public Connection getConnection() throws SQLException {
                return connect("");
            }
        };
    }

    Connection begin() throws SQLException {
        return begin("");
    }

    Connection begin(String options) throws SQLException {
        Connection tx = connect(options);
        tx.setAutoCommit(false);
        return tx;
    }

    void execute(String sql) throws SQLException {
        execute(autoCommit, sql);
    }

    long balance() throws SQLException {
        return balance(autoCommit);
    }

    /** Returns the committed token of each name. */
    Map<String, Long> tokens() throws SQLException {
        Map<String, Long> tokens = new HashMap<>();
        try (Statement statement = autoCommit.createStatement();
                ResultSet rows = statement.executeQuery("SELECT resource, token FROM sema_fence")) {
            while (rows.next()) {
                tokens.put(new String(rows.getBytes(1), UTF_8), rows.getLong(2));
            }
        }
        return tokens;
    }

    /** Commits a fenced transaction that adds 1 to the balance. */
    void deposit(long token) throws SQLException {
        try (Connection tx = begin()) {
            advance(tx, token);
            addOne(tx);
            tx.commit();
        }
    }

    /** Starts a check on another thread, and returns when it waits for the row of its last name. */
    Future<Void> startBlockedCheck(Connection tx, long token, String... names) {
        FutureTask<Void> check = new FutureTask<>(() -> {
            Fence.advance(tx, List.of(names), token);
            return null;
        });
        new Thread(check).start();
        Await.until("the check is blocked", () -> number(autoCommit, countWaiters(names[names.length - 1])) > 0);
        return check;
    }

    @Override
    public void close() throws SQLException {
        for (Connection connection : connections) {
            connection.abort(Runnable::run); // close would wait for a blocked statement
        }
        administer("DROP DATABASE " + name + (isPostgres() ? " WITH (FORCE)" : ""));
    }

    /** Checks a token of the lock {@link #ACCOUNT}. */
    static void advance(Connection tx, long token) throws SQLException {
        Fence.advance(tx, List.of(ACCOUNT), token);
    }

    static long balance(Connection tx) throws SQLException {
        return number(tx, "SELECT balance FROM account");
    }

    /** Reads and then writes, so that it loses an update unless it is fenced. */
    static void addOne(Connection tx) throws SQLException {
        execute(tx, "UPDATE account SET balance = " + (balance(tx) + 1));
    }

    static long number(Connection tx, String query) throws SQLException {
        try (Statement statement = tx.createStatement();
                ResultSet rows = statement.executeQuery(query)) {
            rows.next();
            return rows.getLong(1);
        }
    }

    static void execute(Connection tx, String sql) throws SQLException {
        try (Statement statement = tx.createStatement()) {
            statement.execute(sql);
        }
    }

    private String countWaiters(String lockName) {
        if (isPostgres()) {
            return "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = '" + name + "'";
        }
        String hex = HexFormat.of().formatHex(lockName.getBytes(UTF_8));
        return "SELECT count(*) FROM information_schema.processlist WHERE db = '" + name + "'"
                + " AND info LIKE 'INSERT%UNHEX(''" + hex + "'')%'";
    }

    private void administer(String sql) throws SQLException {
        try (Connection connection = open(address.getPath(), "")) {
            execute(connection, sql);
        }
    }

    private Connection open(String path, String options) throws SQLException {
        String withoutTls = switch (server) {
            case POSTGRES -> "";
            case MYSQL -> "sslMode=DISABLED&";
            case MARIADB, MYSQL_WITH_MARIADB_DRIVER -> "sslMode=disable&";
        };
        String url = "jdbc:%s://%s:%d%s?%s%s"
                .formatted(server.driver, address.getHost(), address.getPort(), path, withoutTls, options);
        return DriverManager.getConnection(url, address.getUserInfo(), "");
    }
}
