package io.github.semanode.spring;

import static org.junit.jupiter.api.Assumptions.assumeTrue;

import java.net.URI;
import java.util.UUID;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** A new database on a server of .ci/with-databases. */
final class Database {
    enum Server {
        POSTGRES,
        MYSQL
    }

    final Server server;
    final String user;
    final String url;
    /** Uses connections of its own, which are not fenced. */
    final JdbcTemplate direct;

    /** Skips the test if the server's variable is not set. */
    Database(Server server) {
        String variable = "SEMA_TEST_" + server;
        assumeTrue(System.getenv(variable) != null, variable + " is not set: run .ci/with-databases");
        URI address = URI.create(System.getenv(variable));
        String base = "jdbc:%s://%s:%d".formatted(address.getScheme(), address.getHost(), address.getPort());
        String options = server == Server.MYSQL ? "?sslMode=DISABLED" : "";
        String name = "sema_" + UUID.randomUUID().toString().replace("-", "");
        this.server = server;
        user = address.getUserInfo();
        url = base + "/" + name + options;
        connect(base + address.getPath() + options).execute("CREATE DATABASE " + name);
        direct = connect(url);
    }

    /** Leaves no tokens, and the accounts 1 to 3 without money. */
    void reset() {
        direct.batchUpdate(
                "DELETE FROM sema_fence", "DELETE FROM account", "INSERT INTO account VALUES (1, 0), (2, 0), (3, 0)");
    }

    long total() {
        return direct.queryForObject("SELECT sum(balance) FROM account", long.class);
    }

    long storedToken() {
        return direct.queryForObject("SELECT coalesce(max(token), 0) FROM sema_fence", long.class);
    }

    boolean hasBlockedCheck() {
        String statements = server == Server.MYSQL
                ? "information_schema.processlist WHERE db = database() AND info LIKE 'INSERT%UNHEX%'"
                : "pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
        return direct.queryForObject("SELECT count(*) > 0 FROM " + statements, boolean.class);
    }

    /** Acts as a later holder of an account that has committed its check. */
    void overtake(long id) {
        String onConflict = server == Server.MYSQL ? "ON DUPLICATE KEY UPDATE" : "ON CONFLICT (resource) DO UPDATE SET";
        direct.update("INSERT INTO sema_fence (resource, token) VALUES ('account/%d', 9e18) %s token = 9e18"
                .formatted(id, onConflict));
    }

    private JdbcTemplate connect(String jdbcUrl) {
        return new JdbcTemplate(new DriverManagerDataSource(jdbcUrl, user, ""));
    }
}
