package io.github.semanode;

import static io.github.semanode.Database.ACCOUNT;
import static io.github.semanode.Database.advance;
import static io.github.semanode.Database.balance;
import static io.github.semanode.Database.execute;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.util.List;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.Parameter;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

@Tag("databases")
@ParameterizedClass
@EnumSource(names = {"MYSQL", "MARIADB"})
final class MysqlFenceTest {
    @Parameter
    Database.Server server;

    @AutoClose
    private Database database;

    @BeforeEach
    void open() throws SQLException {
        database = new Database(server);
    }

    @ParameterizedTest
    @ValueSource(
            strings = {
                "useAffectedRows=true",
                "useServerPrepStmts=true",
                "sessionVariables=sql_mode='ANSI_QUOTES,NO_BACKSLASH_ESCAPES'"
            })
    void driverOptionsDoNotChangeResult(String options) throws SQLException {
        Connection tx = database.connect(options);
        assertThatThrownBy(() -> advance(tx, 9)).isInstanceOf(InvalidRequestException.class);

        tx.setAutoCommit(false);
        advance(tx, 9);
        advance(tx, 9);
        tx.commit();
        assertThatThrownBy(() -> advance(tx, 5)).isInstanceOf(StaleTokenException.class);
    }

    /** The other commit repeats the stored token, so only the version shows it. */
    @Test
    void oldSnapshotFailsAndRetryPasses() throws SQLException {
        database.deposit(5);
        Connection early = readEarly();
        database.deposit(5);

        assertThatExceptionOfType(OldSnapshotException.class)
                .isThrownBy(() -> advance(early, 9))
                .satisfies(old -> assertThat(old.lockName()).contains(ACCOUNT));
        early.rollback();
        advance(early, 9);
        assertThat(balance(early)).isEqualTo(2);
    }

    @Test
    void snapshotWithoutRowIsOld() throws SQLException {
        Connection early = readEarly();
        database.deposit(5);

        assertThatThrownBy(() -> Fence.advance(early, List.of("a", ACCOUNT), 9))
                .isInstanceOf(OldSnapshotException.class);
    }

    @Test
    void repeatedCheckDoesNotHideOldSnapshot() throws SQLException {
        database.deposit(5);
        Connection early = readEarly();
        Savepoint savepoint = early.setSavepoint();
        database.deposit(5);

        assertThatThrownBy(() -> advance(early, 9)).isInstanceOf(OldSnapshotException.class);
        assertThatThrownBy(() -> advance(early, 9)).isInstanceOf(OldSnapshotException.class);
        early.rollback(savepoint);
        assertThatThrownBy(() -> advance(early, 9)).isInstanceOf(OldSnapshotException.class);
    }

    /** InnoDB had no transaction at the savepoint, so the rollback also discards the snapshot. */
    @Test
    void rollbackToSavepointBeforeFirstReadAllowsRetry() throws SQLException {
        Connection early = database.begin();
        Savepoint savepoint = early.setSavepoint();
        balance(early);
        database.deposit(5);
        early.rollback(savepoint);

        advance(early, 9);
        assertThat(balance(early)).isEqualTo(1);
    }

    /** From MariaDB 11.6.2, innodb_snapshot_isolation is on by default. */
    @Test
    void snapshotIsolationOfMariadbIsExceptionOfDriver() throws SQLException {
        assumeTrue(server == Database.Server.MARIADB);
        database.deposit(5);
        Connection early = database.begin("sessionVariables=innodb_snapshot_isolation=ON");
        balance(early);
        database.deposit(5);

        assertThatExceptionOfType(SQLException.class)
                .isThrownBy(() -> advance(early, 9))
                .satisfies(e -> assertThat(e.getErrorCode()).isEqualTo(1020));
    }

    @Test
    void staleTokenOutranksOldSnapshot() throws SQLException {
        Connection early = readEarly();
        database.deposit(9);

        assertThatThrownBy(() -> advance(early, 5)).isInstanceOf(StaleTokenException.class);
    }

    @Test
    void earlyReadPassesWithoutConcurrentCommit() throws SQLException {
        database.deposit(5);
        Connection early = readEarly();
        advance(early, 9);
        early.commit();

        assertThat(database.tokens()).containsEntry(ACCOUNT, 9L);
    }

    @Test
    void earlyReadPassesAtReadCommitted() throws SQLException {
        Connection early = database.begin();
        early.setTransactionIsolation(Connection.TRANSACTION_READ_COMMITTED);
        balance(early);
        database.deposit(5);

        advance(early, 9);
        assertThat(balance(early)).isEqualTo(1);
    }

    @Test
    void transactionThatServerEndedIsRejected() throws SQLException {
        Connection tx = database.connect("");
        execute(tx, "BEGIN");
        execute(tx, "CREATE TABLE other (id int)");

        assertThatThrownBy(() -> advance(tx, 5)).isInstanceOf(InvalidRequestException.class);
    }

    @Test
    void lockWaitTimeoutNamesPausedHolderAndKeepsCode() throws SQLException {
        advance(database.begin(), 5);
        Connection next = database.begin("sessionVariables=innodb_lock_wait_timeout=1");

        assertThatExceptionOfType(SQLException.class)
                .isThrownBy(() -> advance(next, 9))
                .withMessageContaining("an earlier holder is paused")
                .satisfies(e -> assertThat(e.getErrorCode()).isEqualTo(1205));
    }

    /** Returns a transaction that has taken its snapshot. */
    private Connection readEarly() throws SQLException {
        Connection tx = database.begin();
        balance(tx);
        return tx;
    }
}
