package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import java.sql.SQLException;
import java.util.concurrent.CompletableFuture;
import javax.sql.DataSource;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.support.TransactionTemplate;

/** Blocks inside the transactions of Spring's JDBC transaction manager, on PostgreSQL. */
@Tag("databases")
final class EnclosingTransactionTest extends RealNodeFixture {
    private interface Work {
        void run() throws Exception;
    }

    @AutoClose
    private Database database;

    private DataSource source;
    private JdbcTemplate jdbc;
    private DataSourceTransactionManager manager;

    @BeforeEach
    void open() throws SQLException {
        database = new Database(Database.Server.POSTGRES);
        source = database.dataSource();
        jdbc = new JdbcTemplate(source);
        manager = new DataSourceTransactionManager(source);
    }

    @Test
    void unfencedBlockRollsItsTransactionBack() throws Exception {
        assertThatThrownBy(() -> inTransaction(() -> lock.run(hold -> deposit())))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContaining("holdUntilCompletion");
        assertThat(database.balance()).isZero();
        cluster.awaitFree(name);
    }

    @Test
    void caughtRejectionStillRollsBack() throws Exception {
        Work catching =
                () -> assertThatThrownBy(() -> lock.run(hold -> deposit())).isInstanceOf(InvalidRequestException.class);
        assertThatThrownBy(() -> inTransaction(catching)).isInstanceOf(InvalidRequestException.class);
        assertThat(database.balance()).isZero();
    }

    @Test
    void fencedBlockWaitsForTheCommitOfThePreviousHolder() throws Exception {
        CompletableFuture<Background<?>> next = new CompletableFuture<>();
        inTransaction(() -> {
            lock.run(this::fencedDeposit);
            next.complete(Background.run(() -> inTransaction(() -> lock.run(this::fencedDeposit))));
            Await.until("the next holder waits for the commit", this::isWaitingForARow);
        });
        next.get().result();
        assertThat(database.balance()).isEqualTo(2);
    }

    @Test
    void blockAndRowLockInOppositeOrdersDoNotDeadlock() throws Exception {
        CompletableFuture<Void> blockHasEnded = new CompletableFuture<>();
        CompletableFuture<Void> rowIsLocked = new CompletableFuture<>();
        Background<?> rowFirst = Background.run(() -> inTransaction(() -> {
            deposit();
            rowIsLocked.complete(null);
            blockHasEnded.get();
            lock.waitLimit(Await.LIMIT).run(Hold::token);
        }));
        inTransaction(() -> {
            rowIsLocked.get();
            lock.run(Hold::token);
            blockHasEnded.complete(null);
            jdbc.update("UPDATE account SET balance = balance + 1");
        });
        rowFirst.result();
        assertThat(database.balance()).isEqualTo(2);
    }

    @Test
    void blockWithItsOwnTransactionCommitsUnderTheLock() throws Exception {
        TransactionTemplate own = new TransactionTemplate(manager);
        own.setPropagationBehavior(PROPAGATION_REQUIRES_NEW);
        inTransaction(() -> lock.run(hold -> own.executeWithoutResult(status -> deposit())));
        assertThat(database.balance()).isEqualTo(1);
    }

    @Test
    void transactionInsideABlockIsAccepted() throws Exception {
        lock.run(hold -> inTransaction(this::deposit));
        assertThat(database.balance()).isEqualTo(1);
    }

    private void deposit() {
        long balance = jdbc.queryForObject("SELECT balance FROM account", Long.class);
        jdbc.update("UPDATE account SET balance = ?", balance + 1);
    }

    private void fencedDeposit(Hold hold) throws SQLException {
        Fence.advance(DataSourceUtils.getConnection(source), hold);
        deposit();
    }

    private boolean isWaitingForARow() {
        String query = "SELECT count(*) FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))";
        return jdbc.queryForObject(query, Long.class) > 0;
    }

    private void inTransaction(Work work) {
        new TransactionTemplate(manager).executeWithoutResult(status -> {
            try {
                work.run();
            } catch (RuntimeException e) {
                throw e;
            } catch (Exception e) {
                throw new AssertionError(e);
            }
        });
    }
}
