package io.github.semanode;

import static io.github.semanode.Database.ACCOUNT;
import static io.github.semanode.Database.addOne;
import static io.github.semanode.Database.advance;
import static io.github.semanode.Database.balance;
import static io.github.semanode.Database.execute;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import com.google.gson.JsonParser;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.Writer;
import java.lang.ProcessBuilder.Redirect;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Future;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.Parameter;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.EnumSource;

/** The behavior that all databases share. */
@Tag("databases")
@ParameterizedClass
@EnumSource(Database.Server.class)
final class FenceTest {
    @Parameter
    Database.Server server;

    private final String name = LocalCluster.uniqueName();
    private Database database;
    private Sema sema;

    @BeforeEach
    void open() throws SQLException {
        database = new Database(server);
        sema = LocalCluster.shared().client();
    }

    @AfterEach
    void close() throws SQLException {
        if (database != null) {
            sema.close();
            database.close();
        }
    }

    @Test
    void higherAndEqualTokensPassAndLowerOneIsStale() throws SQLException {
        database.deposit(5);
        database.deposit(5);
        database.deposit(Long.MAX_VALUE);

        assertThatExceptionOfType(StaleTokenException.class)
                .isThrownBy(() -> database.deposit(Long.MAX_VALUE - 1))
                .withMessageEndingWith("docs/troubleshooting.md#stale-tokens")
                .satisfies(stale -> {
                    assertThat(stale.lockName()).contains(ACCOUNT);
                    assertThat(stale.token()).isEqualTo(Long.MAX_VALUE - 1);
                    assertThat(stale.storedToken()).isEqualTo(Long.MAX_VALUE);
                });
        assertThat(database.balance()).isEqualTo(3);
    }

    @Test
    void autoCommitIsRejected() throws SQLException {
        assertRejectedForNoTransaction(database.connect(""));
    }

    @Test
    void transactionThatStatementsControlPassesUntilItEnds() throws SQLException {
        Connection connection = database.connect("");
        execute(connection, "BEGIN");
        advance(connection, 5);
        execute(connection, "ROLLBACK");

        assertRejectedForNoTransaction(connection);
    }

    @Test
    void missingTableNamesSchema() throws SQLException {
        database.execute("DROP TABLE sema_fence");

        assertThatThrownBy(() -> database.deposit(5))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContainingAll(database.isPostgres() ? "search_path" : "database", "one table")
                .hasMessageContaining(database.isPostgres() ? "Fence.POSTGRES_SCHEMA" : "Fence.MYSQL_SCHEMA")
                .hasCauseInstanceOf(SQLException.class);
    }

    @Test
    void namesAreComparedAsBytes() throws SQLException {
        List<String> names = List.of("zoe", "Zoe", "zoë", "zoe ", "😀", "😁", "'\\?", "x".repeat(512));
        Connection tx = database.begin(server == Database.Server.MYSQL ? "characterEncoding=latin1" : "");
        long token = 100;
        for (String each : names) {
            Fence.advance(tx, List.of(each), token--);
        }
        tx.commit();

        assertThat(database.tokens()).containsOnlyKeys(names);
    }

    @Test
    void nextHolderWaitsAndThenReadsLatestData() throws Exception {
        Connection first = database.begin();
        Connection next = database.begin();
        advance(first, 5);
        Future<Void> check = database.startBlockedCheck(next, 9, "a", ACCOUNT);
        addOne(first);
        first.commit();

        check.get();
        assertThat(balance(next)).isEqualTo(1);
    }

    @Test
    void pastHolderThatWaitedIsStale() throws Exception {
        database.deposit(5);
        Connection next = database.begin();
        advance(next, 9);
        Future<Void> check = database.startBlockedCheck(database.begin(), 5, ACCOUNT);
        next.commit();

        assertThatThrownBy(check::get).hasCauseInstanceOf(StaleTokenException.class);
    }

    @Test
    void rollbackToSavepointUndoesOnlyLaterChecks() throws SQLException {
        Connection tx = database.begin();
        advance(tx, 5);
        Savepoint savepoint = tx.setSavepoint();
        advance(tx, 9);
        tx.rollback(savepoint);
        tx.commit();

        assertThat(database.tokens()).isEqualTo(Map.of(ACCOUNT, 5L));
    }

    @Test
    void deadlockIsExceptionOfDriver() throws Exception {
        Connection first = database.begin();
        Connection second = database.begin();
        Fence.advance(first, List.of("a"), 5);
        Fence.advance(second, List.of("b"), 5);
        Future<Void> check = database.startBlockedCheck(first, 5, "b");
        Throwable ofSecond = catchThrowable(() -> Fence.advance(second, List.of("a"), 5));
        Throwable ofFirst = catchThrowable(check::get);

        assertThat(Stream.of(ofFirst, ofSecond).filter(Objects::nonNull)).hasSize(1);
        assertThat(ofSecond != null ? ofSecond : ofFirst.getCause())
                .isInstanceOfSatisfying(
                        SQLException.class, e -> assertThat(e.getSQLState()).startsWith("40"));
    }

    @Test
    void multiLockFencesEveryNameInUtf8Order() throws Exception {
        String last = name + "/😀"; // UTF-16 would sort it first
        String first = name + "/\uff5e";
        Connection tx = database.begin();
        try (Hold hold = lock(last).also(first).acquire()) {
            Fence.advance(tx, hold);
            tx.commit();
            assertThat(database.tokens()).isEqualTo(Map.of(first, hold.token(), last, hold.token()));

            database.execute("UPDATE sema_fence SET token = token + 1");
            assertThatExceptionOfType(StaleTokenException.class)
                    .isThrownBy(() -> Fence.advance(tx, hold))
                    .satisfies(stale -> assertThat(stale.lockName()).contains(first));
        }
    }

    @Test
    void lockWithSeveralHoldersIsRejected() throws Exception {
        Connection tx = database.begin();
        NamedLock shared = lock(name).shared();
        NamedLock multiLock = lock(name + "/exclusive").also(sema.lock(name).shared());
        for (NamedLock lock : List.of(shared, lock(name).permits(3).weight(2), multiLock)) {
            assertThatExceptionOfType(InvalidRequestException.class)
                    .isThrownBy(() -> lock.run(hold -> Fence.advance(tx, hold)))
                    .withMessageContaining("several holders")
                    .satisfies(invalid -> assertThat(invalid.lockName()).contains(name));
        }
    }

    @Test
    void lockThatTakesAllPermitsIsExclusive() throws Exception {
        Connection tx = database.begin();
        lock(name).permits(3).weight(3).run(hold -> Fence.advance(tx, hold));
        tx.commit();

        assertThat(database.tokens()).containsOnlyKeys(name);
    }

    @Test
    void closedHoldIsRejected() throws Exception {
        Hold hold = lock(name).acquire();
        hold.close();

        assertThatThrownBy(() -> Fence.advance(database.begin(), hold)).isInstanceOf(NotHeldException.class);
    }

    @Test
    void lostLockPassesUntilNextHolderCommits() throws Exception {
        Connection tx = database.begin();
        Hold lost = sema.lock(name).ttl(Duration.ofSeconds(10)).acquire();
        forceRelease(name, lost.token());
        Await.until("the lock is lost", () -> !lost.isHeld());
        Fence.advance(tx, lost);
        tx.commit();

        lock(name).run(hold -> Fence.advance(tx, hold));
        tx.commit();

        assertThatThrownBy(() -> Fence.advance(tx, lost)).isInstanceOf(StaleTokenException.class);
        assertThatThrownBy(lost::close).isInstanceOf(LockLostException.class);
        assertThatThrownBy(() -> Fence.advance(tx, lost)).isInstanceOf(LockLostException.class);
    }

    @Test
    void staleTokenLeavesBlockOfLostLock() throws Exception {
        Connection tx = database.begin();
        Fence.advance(tx, List.of(name), Long.MAX_VALUE);
        tx.commit();

        assertThatThrownBy(() -> lock(name).run(hold -> {
                    forceRelease(name, hold.token());
                    Fence.advance(tx, hold);
                }))
                .isInstanceOf(StaleTokenException.class);
    }

    @Test
    void javaAndPythonRejectEachOthersStaleTokens() throws Exception {
        String lockName = name + "/further";
        database.execute("ALTER TABLE account ADD id integer DEFAULT 1");
        Connection tx = database.begin();
        try (Python python = new Python(database.url(), lockName)) {
            assertThat(JsonParser.parseString(python.send("schema")).getAsString())
                    .isEqualTo(database.schema());

            forceRelease(name, Long.parseLong(python.send("lock")));
            Hold hold = lock(name).also(lockName).acquire();
            Fence.advance(tx, hold);
            tx.commit();
            assertThat(python.send("deposit")).isEqualTo("stale " + name + " " + hold.token());

            forceRelease(name, hold.token());
            long token = Long.parseLong(python.send("lock"));
            assertThat(python.send("deposit")).isEqualTo("accepted");
            assertThatThrownBy(() -> Fence.advance(tx, hold)).isInstanceOf(StaleTokenException.class);
            assertThat(database.tokens()).isEqualTo(Map.of(name, token, lockName, token));
            assertThatThrownBy(hold::close).isInstanceOf(LockLostException.class);
        }
    }

    private NamedLock lock(String lockName) {
        return sema.lock(lockName).ttl(Duration.ofMinutes(10));
    }

    private void assertRejectedForNoTransaction(Connection connection) throws SQLException {
        assertThatThrownBy(() -> advance(connection, 5))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContaining("setAutoCommit(false)");
        assertThat(database.tokens()).isEmpty();
    }

    private static void forceRelease(String lockName, long token) throws IOException, InterruptedException {
        LocalCluster.shared().cli("release", lockName, "--force", "--token", Long.toString(token));
    }

    /** The Python program of python/tests/databases/test_fence_languages.py, which lists its commands. */
    private final class Python implements AutoCloseable {
        private final Process process;
        private final Writer input;
        private final BufferedReader output;

        Python(String url, String furtherName) throws IOException {
            String interpreter = System.getenv("SEMA_TOOLS") + "/python-databases/bin/python";
            String program = "../python/tests/databases/testdata/deposit.py";
            ProcessBuilder builder = new ProcessBuilder(interpreter, program, url, name, furtherName);
            Map<String, String> environment = builder.environment();
            environment.keySet().removeIf(variable -> variable.startsWith("SEMANODE_"));
            environment.put(
                    "SEMANODE_ENDPOINTS", LocalCluster.shared().endpoints().get(0));
            environment.put("PYTHONPATH", "../python");
            process = builder.redirectError(Redirect.INHERIT).start();
            input = process.outputWriter(UTF_8);
            output = process.inputReader(UTF_8);
        }

        String send(String command) throws IOException {
            input.write(command + "\n");
            input.flush();
            return output.readLine();
        }

        @Override
        public void close() {
            process.destroyForcibly().onExit().join();
        }
    }
}
