package io.github.semanode.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.springframework.transaction.annotation.Propagation.NOT_SUPPORTED;
import static org.springframework.transaction.annotation.Propagation.REQUIRES_NEW;
import static org.springframework.transaction.annotation.Propagation.SUPPORTS;

import io.github.semanode.Hold;
import io.github.semanode.LockLostException;
import io.github.semanode.StaleTokenException;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.IllegalTransactionStateException;

/** Every way to write under a lock, with each transaction manager and database. */
@ParameterizedClass
@EnumSource(App.Stack.class)
class FencingTest {
    private static final String WRITE = "UPDATE account SET balance = balance + 1 WHERE id = 1";

    private final App app;
    private final Methods methods;
    private final Database database;
    private final AtomicInteger charges = new AtomicInteger();

    FencingTest(App.Stack stack) {
        app = App.shared(stack);
        methods = app.methods;
        database = app.database;
    }

    @AfterEach
    void checkThatNothingIsOpen() {
        app.assertNothingIsOpen();
    }

    @Test
    void releasesAfterTheCommit() throws Exception {
        List<Boolean> held = new ArrayList<>();
        methods.inTransaction(1, () -> App.afterCommit(() -> held.add(Node.isHeld("account/1"))));
        held.add(Node.isHeld("account/1"));
        assertThat(held).containsExactly(true, false);
    }

    @Test
    void commitsTheTokenBeforeTheMethodReads() {
        Methods.Action check = () ->
                assertThat(database.storedToken()).isEqualTo(Locks.current().token());
        methods.around(1, check);
        methods.reading(1, check);
        methods.reading(
                1,
                () -> assertThat(app.jdbc.queryForList("SELECT * FROM account")).hasSize(3));
    }

    @Test
    void staleMethodDoesNotRun() throws Exception {
        database.overtake(2);
        assertRejected(() -> methods.around(2, this::pay));
        assertRejected(() -> methods.inTransaction(2, this::pay));
        assertRejected(() -> methods.transfer(1, 2, this::pay));
        assertRejected(() -> app.transaction(() -> methods.around(2, this::pay)));
        assertThat(Node.isHeld("account/2")).isFalse();
    }

    @Test
    void methodDoesNotRunIfItsLockEndsDuringTheCheck() throws Exception {
        FutureTask<Void> call = new FutureTask<>(() -> methods.expiring(1, this::pay), null);
        try (Connection earlier = database.direct.getDataSource().getConnection();
                Statement statement = earlier.createStatement()) {
            earlier.setAutoCommit(false);
            statement.execute("INSERT INTO sema_fence (resource, token) VALUES ('account/1', 1)");
            Thread.startVirtualThread(call);
            Node.awaitCondition(() -> database.hasBlockedCheck() || call.isDone());
            Node.awaitCondition(() -> !Node.isHeld("account/1"));
            earlier.rollback();
        }
        assertThatThrownBy(call::get).hasCauseInstanceOf(LockLostException.class);
        assertThat(charges).hasValue(0);
    }

    @Test
    void staleTransactionDoesNotBegin() {
        assertFenced(() -> app.transaction(this::pay));
    }

    @Test
    void staleTransactionUnderSupportsDoesNotBegin() {
        assertFenced(() -> app.transaction(SUPPORTS, () -> app.transaction(this::pay)));
    }

    @Test
    void staleInnerTransactionLeavesTheOuterOneUsable() {
        methods.around(1, () -> {
            database.overtake(1);
            app.readOnlyTransaction(() -> {
                assertRejected(() -> app.transaction(REQUIRES_NEW, this::pay));
                assertThat(app.jdbc.queryForList("SELECT * FROM account")).hasSize(3);
            });
        });
    }

    @Test
    void fencesAStatementOutsideATransaction() {
        assertFenced(app::write);
        assertFenced(() -> app.jdbc.execute(WRITE));
        assertFenced(() -> app.jdbc.batchUpdate(WRITE, WRITE));
        assertFenced(() -> app.transaction(SUPPORTS, app::write));
    }

    @Test
    void statementOutsideATransactionCommitsByItself() {
        methods.around(1, () -> {
            try (Connection connection = app.dataSource().getConnection();
                    Statement statement = connection.createStatement()) {
                assertThatThrownBy(() -> statement.execute("INSERT INTO account VALUES (1, 0)"))
                        .isInstanceOf(SQLException.class);
                assertThat(statement.executeUpdate(WRITE)).isEqualTo(1);
                assertThat(database.total()).isEqualTo(1);
                assertThat(connection.getAutoCommit()).isTrue();
            }
        });
    }

    @Test
    void queryOutsideATransactionReturnsAllRows() {
        JdbcTemplate inBatches = new JdbcTemplate(app.dataSource());
        inBatches.setFetchSize(database.server == Database.Server.MYSQL ? Integer.MIN_VALUE : 1);
        methods.around(
                1,
                () -> assertThat(inBatches.queryForList("SELECT * FROM account"))
                        .hasSize(3));
    }

    @Test
    void fencesEachManualTransaction() {
        assertRejected(() -> methods.around(1, () -> {
            try (Connection connection = app.dataSource().getConnection();
                    Statement statement = connection.createStatement()) {
                connection.setAutoCommit(false);
                statement.execute("SELECT 1");
                statement.getConnection().commit();
                database.overtake(1);
                statement.execute(WRITE);
                connection.commit();
            }
        }));
    }

    @Test
    void checksAgainAfterARollbackToASavepoint() {
        methods.around(1, () -> {
            try (Connection connection = app.dataSource().getConnection();
                    Statement statement = connection.createStatement()) {
                database.direct.update("UPDATE sema_fence SET token = 1");
                connection.setAutoCommit(false);
                Savepoint beforeTheCheck = connection.setSavepoint();
                statement.execute(WRITE);
                connection.rollback(beforeTheCheck);
                statement.execute(WRITE);
                connection.commit();
                assertThat(database.storedToken()).isEqualTo(Locks.current().token());
            }
        });
    }

    @Test
    void fencesAStatementThatWasPreparedBeforeTheLock() throws SQLException {
        try (Connection connection = app.dataSource().getConnection();
                PreparedStatement statement = connection.prepareStatement(WRITE)) {
            assertFenced(statement::executeUpdate);
        }
    }

    @Test
    void fencesAnUpdatableResult() throws SQLException {
        try (Connection connection = app.dataSource().getConnection();
                Statement statement =
                        connection.createStatement(ResultSet.TYPE_FORWARD_ONLY, ResultSet.CONCUR_UPDATABLE);
                ResultSet rows = statement.executeQuery("SELECT id, balance FROM account WHERE id = 1")) {
            assertThat(rows.next()).isTrue();
            rows.updateLong("balance", 1);
            assertFenced(rows::updateRow);
        }
    }

    @Test
    void fencesWritesAfterTheCommit() {
        for (Methods.Action write :
                List.<Methods.Action>of(app::write, () -> app.transaction(REQUIRES_NEW, this::pay))) {
            database.reset();
            assertRejected(() -> methods.inTransaction(
                    1,
                    () -> App.afterCommit(() -> {
                        database.overtake(1);
                        write.run();
                    })));
        }
    }

    @Test
    void fencesASecondLockUnderNotSupported() {
        assertRejected(() -> methods.inTransaction(
                2,
                () -> app.transaction(NOT_SUPPORTED, () -> {
                    methods.around(1, () -> {
                        database.overtake(1);
                        app.transaction(this::pay);
                    });
                })));
    }

    @Test
    void innerWorkDoesNotWaitForItsOuterTransaction() {
        methods.inTransaction(1, () -> app.transaction(REQUIRES_NEW, app::write));
        methods.inTransaction(1, () -> app.transaction(NOT_SUPPORTED, app::write));
        app.transaction(() -> methods.around(1, () -> app.transaction(REQUIRES_NEW, app::write)));
        app.transaction(() -> methods.inNewTransaction(1, app::write));
        assertThat(database.total()).isEqualTo(4);
    }

    @Test
    void innerTransactionRecordsAFailureOfTheOuterOne() {
        assertThatThrownBy(() -> methods.inTransaction(1, () -> {
                    try {
                        app.jdbc.update("INSERT INTO account VALUES (2, 0)");
                    } finally {
                        app.transaction(REQUIRES_NEW, app::write);
                    }
                }))
                .isInstanceOf(DuplicateKeyException.class);
        assertThat(database.total()).isEqualTo(1);
    }

    @Test
    void innerTransactionIsFencedAfterTheOuterOneHasLostItsConnection() {
        boolean isMysql = database.server == Database.Server.MYSQL;
        AtomicReference<Throwable> inner = new AtomicReference<>();
        assertThatThrownBy(() -> methods.inTransaction(1, () -> {
            long outer =
                    app.jdbc.queryForObject(isMysql ? "SELECT connection_id()" : "SELECT pg_backend_pid()", long.class);
            try {
                app.transaction(REQUIRES_NEW, () -> {
                    app.write();
                    database.direct.execute((isMysql ? "KILL %d" : "SELECT pg_terminate_backend(%d)").formatted(outer));
                    database.overtake(1);
                });
            } catch (RuntimeException e) {
                inner.set(e);
            }
        }));
        assertThat(inner.get()).hasStackTraceContaining("StaleTokenException");
        assertThat(database.total()).isZero();
    }

    /** Otherwise, an earlier holder could overwrite what the inner transaction has committed. */
    @Test
    void tokenOutlastsTheRollbackOfAnOuterTransaction() {
        AtomicReference<Hold> hold = new AtomicReference<>();
        Methods.Action write = () -> {
            hold.set(Locks.current());
            app.write();
        };
        assertThatThrownBy(() -> methods.inTransaction(1, () -> {
                    app.transaction(REQUIRES_NEW, write);
                    throw new UnsupportedOperationException();
                }))
                .isInstanceOf(UnsupportedOperationException.class);
        assertThat(database.storedToken()).isEqualTo(hold.get().token());

        assertThatThrownBy(() -> app.transaction(() -> {
                    methods.inNewTransaction(1, write);
                    throw new UnsupportedOperationException();
                }))
                .isInstanceOf(UnsupportedOperationException.class);
        assertThat(database.storedToken()).isEqualTo(hold.get().token());
    }

    @Test
    void callersTransactionKeepsTheLock() throws Exception {
        app.transaction(() -> {
            methods.inTransaction(1, app::write);
            methods.inTransaction(1, app::write);
            assertThat(Node.isHeld("account/1")).isTrue();
        });
        assertThat(database.total()).isEqualTo(2);
        assertThat(Node.isHeld("account/1")).isFalse();
    }

    @Test
    void transactionRunsOverlappingTransfers() {
        app.transaction(() -> {
            methods.transfer(1, 2, app::write);
            methods.transfer(2, 3, app::write);
        });
        assertThat(database.total()).isEqualTo(2);
    }

    @Test
    void chargeIsRecordedIfTheMaximumEndsBeforeTheCallerCommits() {
        app.transaction(() -> {
            methods.charge(this::pay);
            Node.awaitCondition(() -> !Node.isHeld("provider"));
        });
        assertThat(database.total()).isEqualTo(1);
    }

    @Test
    void lossAfterTheLastCheckRejectsNothing() {
        Methods.Action payAndLose = () -> {
            pay();
            Node.releaseCurrentLock();
        };
        methods.inTransaction(1, payAndLose);
        methods.unfenced(1, payAndLose);
        app.transaction(() -> methods.unfenced(1, payAndLose));
        assertThat(database.total()).isEqualTo(3);
    }

    @Test
    void rejectsACallersReadOnlyTransactionBeforeTheWork() {
        assertThatThrownBy(() -> app.readOnlyTransaction(() -> methods.around(1, this::pay)))
                .isInstanceOf(IllegalTransactionStateException.class)
                .hasMessageContaining("use REQUIRES_NEW");
        assertThat(charges).hasValue(0);
        app.readOnlyTransaction(() -> methods.inNewTransaction(1, this::pay));
        assertThat(database.total()).isEqualTo(1);
    }

    @Test
    void innerMethodFencesTheLockOfAnUnfencedOne() {
        methods.unfenced(1, app::write);
        assertThat(database.storedToken()).isZero();
        database.reset();
        assertRejected(() -> methods.unfenced(
                1,
                () -> methods.around(1, () -> {
                    database.overtake(1);
                    app.write();
                })));
    }

    @Test
    void unfencedInnerMethodStaysFenced() {
        assertFenced(() -> methods.unfenced(1, app::write));
        assertFenced(() -> methods.unfenced(2, app::write));
    }

    @Test
    void platformThreadsLoseNoUpdate() throws Exception {
        depositConcurrently(Thread.ofPlatform().factory());
    }

    @Test
    void virtualThreadsLoseNoUpdate() throws Exception {
        depositConcurrently(Thread.ofVirtual().factory());
    }

    private void depositConcurrently(ThreadFactory threads) throws Exception {
        Methods.Action deposit = () -> {
            long balance = app.jdbc.queryForObject("SELECT balance FROM account WHERE id = 1", long.class);
            app.jdbc.update("UPDATE account SET balance = ? WHERE id = 1", balance + 1);
        };
        List<Future<?>> calls = new ArrayList<>();
        try (var executor = Executors.newFixedThreadPool(3, threads)) {
            for (int i = 0; i < 10; i++) {
                calls.add(executor.submit(() -> methods.inTransaction(1, deposit)));
                calls.add(executor.submit(() -> methods.around(1, deposit)));
            }
        }
        for (Future<?> call : calls) {
            call.get();
        }
        assertThat(database.total()).isEqualTo(20);
    }

    /** Charges a customer, and records that. */
    private void pay() {
        charges.incrementAndGet();
        app.write();
    }

    /** Asserts that the work is rejected under a lock that a later holder has taken. */
    private void assertFenced(Methods.Action work) {
        database.reset();
        assertRejected(() -> methods.around(1, () -> {
            database.overtake(1);
            work.run();
        }));
    }

    private void assertRejected(ThrowingCallable call) {
        assertThatThrownBy(call).isInstanceOf(StaleTokenException.class);
        assertThat(database.total()).isZero();
        assertThat(charges).hasValue(0);
    }
}
