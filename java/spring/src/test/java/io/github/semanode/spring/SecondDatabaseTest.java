package io.github.semanode.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.zaxxer.hikari.HikariDataSource;
import io.github.semanode.Fence;
import io.github.semanode.StaleTokenException;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import javax.sql.DataSource;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.CannotCreateTransactionException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** A locked method that begins with a read-only transaction in a database other than that of its manager. */
@ParameterizedClass
@EnumSource(Database.Server.class)
class SecondDatabaseTest {
    private static final String WRITE = "INSERT INTO item VALUES (1)";

    private final App app = App.shared(App.Stack.JDBC_POSTGRES);
    private final Database second;

    @AutoClose
    private final HikariDataSource pool = new HikariDataSource();

    private final DataSource fenced = (DataSource) FencedDataSource.wrap(pool);
    private final JdbcTemplate jdbc = new JdbcTemplate(fenced);

    SecondDatabaseTest(Database.Server server) {
        second = new Database(server);
        second.direct.execute(server == Database.Server.MYSQL ? Fence.MYSQL_SCHEMA : Fence.POSTGRES_SCHEMA);
        second.direct.execute("CREATE TABLE item (id bigint)");
        pool.setDataSource(second.direct.getDataSource());
        pool.setMaximumPoolSize(1);
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void tokenIsCommittedOnceBeforeTheFirstRead(boolean autoCommit) {
        pool.setAutoCommit(autoCommit);
        for (int call = 0; call < 2; call++) {
            app.methods.around(1, () -> {
                readOnly(
                        fenced,
                        () -> assertThat(second.storedToken())
                                .isEqualTo(Locks.current().token()));
                second.direct.update("DELETE FROM sema_fence");
                read();
                assertThat(second.storedToken()).isZero();
            });
        }
    }

    @Test
    void everyLockStoresItsToken() {
        app.methods.around(1, () -> app.methods.around(2, this::read));
        assertThat(second.direct.queryForList("SELECT token FROM sema_fence")).hasSize(2);
    }

    @Test
    void everyDatabaseOfARouterGetsTheToken() {
        DelegatingDataSource router = new DelegatingDataSource(app.database.direct.getDataSource());
        DataSource fencedRouter = (DataSource) FencedDataSource.wrap(router);
        app.methods.around(1, () -> {
            readOnly(fencedRouter, () -> {});
            router.setTargetDataSource(pool);
            readOnly(fencedRouter, () -> assertThat(second.storedToken()).isPositive());
        });
    }

    @Test
    void tokenIsStoredAfterAWriteThatRolledBack() {
        app.methods.around(1, () -> {
            new TransactionTemplate(new JdbcTransactionManager(fenced)).executeWithoutResult(status -> {
                jdbc.update(WRITE);
                status.setRollbackOnly();
            });
            read();
            assertThat(second.storedToken()).isPositive();
        });
    }

    @Test
    void transactionStaysReadOnly() {
        assertThatThrownBy(() -> app.methods.around(1, () -> readOnly(fenced, () -> jdbc.update(WRITE))))
                .hasStackTraceContaining("read-only");
        app.methods.around(1, () -> jdbc.update(WRITE));
    }

    @Test
    void staleHolderCanReadButNotWrite() {
        second.overtake(1);
        app.methods.around(1, () -> {
            read();
            assertThatThrownBy(() -> jdbc.update(WRITE)).isInstanceOf(StaleTokenException.class);
        });
    }

    @Test
    void databaseThatRejectsTheTokenCanBeRead() {
        second.direct.execute("ALTER TABLE sema_fence ADD CHECK (token < 0)");
        app.methods.around(1, this::read);
        second.direct.execute("DROP TABLE sema_fence");
        app.methods.around(1, this::read);
    }

    @Test
    void readDoesNotWaitForAnOuterTransaction() {
        pool.setMaximumPoolSize(2);
        TransactionTemplate writing = new TransactionTemplate(new JdbcTransactionManager(fenced));
        app.methods.around(
                1,
                () -> writing.executeWithoutResult(_ -> {
                    jdbc.update(WRITE);
                    read();
                }));
        assertThat(second.direct.queryForList("SELECT * FROM item")).hasSize(1);
    }

    /** The earlier holder could otherwise commit after the read, and the later check would still pass. */
    @Test
    void readFailsIfAnEarlierHolderKeepsItsRow() throws SQLException {
        boolean isMysql = second.server == Database.Server.MYSQL;
        pool.setConnectionInitSql(isMysql ? "SET innodb_lock_wait_timeout = 1" : "SET lock_timeout = 1");
        try (Connection earlier = second.direct.getDataSource().getConnection();
                Statement statement = earlier.createStatement()) {
            earlier.setAutoCommit(false);
            statement.execute("INSERT INTO sema_fence (resource, token) VALUES ('account/1', 1)");
            app.methods.around(1, () -> {
                assertThatThrownBy(this::read).isInstanceOf(CannotCreateTransactionException.class);
                earlier.rollback();
                read();
                assertThat(second.storedToken()).isEqualTo(Locks.current().token());
            });
        }
    }

    /** MySQL accepts the flag in a transaction, and applies it to the next one. */
    @Test
    void flagInTheMiddleOfATransactionCommitsNothing() {
        app.methods.around(1, () -> {
            try (Connection connection = fenced.getConnection();
                    Statement statement = connection.createStatement()) {
                connection.setAutoCommit(false);
                statement.execute(WRITE);
                if (second.server == Database.Server.MYSQL) {
                    connection.setReadOnly(true);
                } else {
                    assertThatThrownBy(() -> connection.setReadOnly(true)).isInstanceOf(SQLException.class);
                }
                connection.rollback();
            }
        });
        assertThat(second.direct.queryForList("SELECT * FROM item")).isEmpty();
    }

    private void read() {
        readOnly(
                fenced,
                () -> assertThat(jdbc.queryForList("SELECT * FROM item")).isEmpty());
    }

    private static void readOnly(DataSource dataSource, Runnable work) {
        TransactionTemplate template = new TransactionTemplate(new JdbcTransactionManager(dataSource));
        template.setReadOnly(true);
        template.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        template.executeWithoutResult(_ -> work.run());
    }
}
