package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;

import java.sql.SQLException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.AfterParameterizedClassInvocation;
import org.junit.jupiter.params.BeforeParameterizedClassInvocation;
import org.junit.jupiter.params.Parameter;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.CsvSource;

/** Runs the tests of kept locks with Spring's real transaction managers, and adds those that need row locks. */
@Tag("databases")
@ParameterizedClass
@CsvSource({"POSTGRES, JDBC", "POSTGRES, JPA", "MYSQL, JDBC", "MYSQL, JPA"})
final class EnclosingTransactionTest extends KeptLockTest {
    private static DatabaseLedger ledger;

    @Parameter(0)
    Database.Server server;

    @Parameter(1)
    DatabaseLedger.Api api;

    @BeforeParameterizedClassInvocation
    static void createDatabase(Database.Server server, DatabaseLedger.Api api) throws SQLException {
        ledger = DatabaseLedger.open(server, api);
    }

    @AfterParameterizedClassInvocation
    static void dropDatabase() throws SQLException {
        if (ledger != null) {
            ledger.close();
            ledger = null;
        }
    }

    @BeforeEach
    void resetBalance() throws SQLException {
        ledger.database.execute("UPDATE account SET balance = 0");
    }

    @Override
    Ledger ledger() {
        return ledger;
    }

    @Override
    boolean hasSavepoints() {
        return api == DatabaseLedger.Api.JDBC;
    }

    @Test
    void deadlockWithARowEndsBeforeTheWaitersBlock() throws Exception {
        AtomicBoolean blockHasRun = new AtomicBoolean();
        CompletableFuture<Void> lockIsKept = new CompletableFuture<>();
        CompletableFuture<Void> rowIsLocked = new CompletableFuture<>();
        Background<?> lockFirst = Background.run(() -> inTransaction(() -> {
            lock.run(Hold::check);
            lockIsKept.complete(null);
            Background.resultOf(rowIsLocked);
            deposit();
        }));
        Background<?> rowFirst = Background.run(() -> inTransaction(() -> {
            Background.resultOf(lockIsKept);
            deposit();
            ledger.flush();
            rowIsLocked.complete(null);
            lock.run(hold -> blockHasRun.set(true));
        }));

        cluster.awaitWaiters(name, 1);
        skip(Duration.ofSeconds(50));

        assertThat(rowFirst.failure()).isInstanceOf(SemaException.class).hasMessageContaining("ends after 50 s");
        lockFirst.result();
        assertThat(blockHasRun).isFalse();
        assertThat(ledger.balance()).isEqualTo(1);
    }

    @Test
    void lockThatIgnoresTheTransactionDoesNotDeadlockWithARow() throws Exception {
        NamedLock ignoring = lock.ignoreTransaction();
        CompletableFuture<Void> blockHasEnded = new CompletableFuture<>();
        CompletableFuture<Void> rowIsLocked = new CompletableFuture<>();
        Background<?> rowFirst = Background.run(() -> inTransaction(() -> {
            deposit();
            ledger.flush();
            rowIsLocked.complete(null);
            Background.resultOf(blockHasEnded);
            ignoring.run(Hold::check);
        }));
        inTransaction(() -> {
            Background.resultOf(rowIsLocked);
            ignoring.run(Hold::check);
            blockHasEnded.complete(null);
            deposit();
        });
        rowFirst.result();
    }

    @Test
    void waitWithItsOwnLimitOutlastsTheDefault() throws Exception {
        Background<?> waiter;
        try (Hold _ = lock.acquire()) {
            waiter =
                    Background.run(() -> inTransaction(() -> lock.waitLimit(TTL).run(hold -> deposit())));
            cluster.awaitWaiters(name, 1);
            skip(Duration.ofSeconds(60));
        }
        waiter.result();
        assertThat(ledger.balance()).isEqualTo(1);
    }

    @Test
    void savepointDoesNotEndTheTransaction() throws Exception {
        assumeTrue(hasSavepoints(), "JpaTransactionManager has no savepoints by default");
        IllegalStateException failure = new IllegalStateException("the work failed");
        Background.Action failing = () -> {
            lock.run(hold -> deposit());
            throw failure;
        };
        assertNextHolderReadsAllDeposits(1, () -> {
            ledger.inTransaction(PROPAGATION_NESTED, () -> lock.run(hold -> deposit()));
            assertThatThrownBy(() -> ledger.inTransaction(PROPAGATION_NESTED, failing))
                    .isSameAs(failure);
        });
    }

    @Test
    void transactionInsideABlockCommitsUnderTheLock() throws Exception {
        lock.run(hold -> {
            inTransaction(() -> ledger.checkToken(hold));
            inTransaction(this::deposit);
            hold.check();
        });
        assertThat(ledger.balance()).isEqualTo(1);
        cluster.awaitFree(name);
    }
}
