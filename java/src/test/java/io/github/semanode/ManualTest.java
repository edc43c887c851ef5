package io.github.semanode;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import java.io.IOException;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import java.util.function.LongUnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.Parameter;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.integration.support.locks.LockRegistry;
import org.springframework.integration.util.CheckedRunnable;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import reactor.core.Disposable;
import reactor.core.publisher.Mono;
import reactor.core.publisher.Sinks;
import reactor.util.context.Context;

/** Runs the examples of the manual. A comment "prints: TEXT" in an example specifies one line of its output. */
final class ManualTest {
    /** A program that adds an amount to account 7. */
    private interface Deposit {
        void run(DataSource db, long amount) throws Exception;
    }

    private static Manual manual;

    @BeforeAll
    static void compile(@TempDir Path dir) throws IOException {
        manual = new Manual(dir);
    }

    @AfterAll
    static void close() throws IOException {
        manual.close();
    }

    @Test
    void dependencyIsThatOfPom() throws IOException {
        String page = Manual.read("docs/clients/java.md");
        Matcher coordinates = Pattern.compile("(?s)<groupId>.*?</version>").matcher(page);
        assertThat(coordinates.find()).isTrue();
        assertThat(coordinates.group()).contains("<artifactId>semanode-shaded</artifactId>");
        String plain = coordinates.group().replace("semanode-shaded", "semanode");
        assertThat(Files.readString(Path.of("pom.xml"))).containsIgnoringWhitespaces(plain);
    }

    @Test
    void everyDeclarationHasItsOwnTest() {
        List<Manual.Example> declarations = manual.examples().stream()
                .filter(example -> !example.isStatements())
                .toList();
        Stream<String> tested = Stream.of(
                "class Report",
                "class SemaConfig",
                "class Jobs",
                "class Leadership",
                "Mono<T> withLock",
                "static int runLocked",
                "static void deposit",
                "static void addInterest");
        assertThat(declarations)
                .containsExactlyInAnyOrderElementsOf(tested.map(manual::find).toList());
    }

    @Test
    void quickStartPrintsItsToken() throws Exception {
        Manual.Example example = manual.find("class Report");
        Manual.clearOutput();
        call(manual.load(example), null, "main", (Object) new String[0]);
        assertThat(Manual.output()).isNotEmpty().isEqualTo(example.prints());
    }

    @TestFactory
    Stream<DynamicTest> statementsPrintDocumentedOutput() {
        return manual.examples().stream()
                .filter(Manual.Example::isStatements)
                .map(example -> dynamicTest(example.code().lines().findFirst().orElseThrow(), () -> run(example)));
    }

    @Test
    void childProcessReturnsItsExitCode() throws Exception {
        assertThat(runLocked(LocalCluster.uniqueName(), "sh", "-c", "exit 3")).isEqualTo(3);
    }

    @Test
    void revocationStopsTheChildProcess(@TempDir Path dir) throws Exception {
        String name = LocalCluster.uniqueName();
        Path pidFile = dir.resolve("pid");
        String script = "echo $$ > \"$0.new\" && mv \"$0.new\" \"$0\" && exec sleep 120";
        Future<?> block = start(() -> runLocked(name, "sh", "-c", script, pidFile.toString()));
        Await.until("the child runs", () -> Files.exists(pidFile));
        long pid = Long.parseLong(Files.readString(pidFile).strip());
        ProcessHandle child = ProcessHandle.of(pid).orElseThrow();

        LocalCluster.shared().cli("revoke", name, "--grace", "1m");
        assertThatThrownBy(() -> block.get(60, SECONDS)).cause().cause().isInstanceOf(LockRevokedException.class);
        assertThat(child.isAlive()).isFalse();
    }

    private static Object runLocked(String name, String... command) throws Exception {
        Class<?> example = manual.load(manual.find("static int runLocked"));
        try (Sema sema = Manual.builder().build()) {
            NamedLock lock = sema.lock(name).ttl(Duration.ofSeconds(9));
            return call(example, null, "runLocked", lock, new ProcessBuilder(command));
        }
    }

    @Test
    void springElectsLeaderAndRunsJobOnce() throws Exception {
        Manual.Example jobs = manual.find("class Jobs");
        Manual.Example leadership = manual.find("class Leadership");
        List<String> expected = new ArrayList<>(jobs.prints());
        expected.addAll(leadership.prints());
        Manual.clearOutput();
        try (AnnotationConfigApplicationContext context = newContext()) {
            context.register(manual.load(jobs), manual.load(leadership));
            context.refresh();
            Object bean = context.getBean(manual.load(jobs));
            call(manual.load(jobs), bean, "report");
            call(manual.load(jobs), bean, "report");
            Await.until("the candidate is elected", () -> Manual.output().containsAll(leadership.prints()));
        }
        assertThat(Manual.output()).hasSize(2).containsExactlyInAnyOrderElementsOf(expected);
    }

    @Test
    @SuppressWarnings({"rawtypes", "unchecked"}) // LockRegistry is not generic in Spring Integration 6
    void springRegistryReleasesTheLockOfFailedWork() throws Exception {
        String key = LocalCluster.uniqueName();
        IOException failure = new IOException("the work failed");
        CheckedRunnable<IOException> work = () -> {
            throw failure;
        };
        try (AnnotationConfigApplicationContext context = startLeadership(ManualClock.running())) {
            LockRegistry registry = context.getBean(LockRegistry.class);
            assertThatThrownBy(() -> registry.executeLocked(key, work)).isSameAs(failure);
            assertThat(Thread.interrupted()).isFalse();
            LocalCluster.shared().awaitFree("app/" + key);
        }
    }

    @Test
    void springRegistryInterruptsWorkAtALoss() throws Exception {
        checkLossInRegistry(() -> {});
    }

    @Test
    void springRegistryReportsTheLossIfInterruptedWorkFails() throws Exception {
        checkLossInRegistry(() -> {
            throw new IllegalStateException("the cleanup failed");
        });
    }

    @Test
    @Tag("databases")
    void jdbcDepositLosesNoUpdateOfPausedHolder() throws Exception {
        Class<?> program = manual.load(manual.find("static void deposit"));
        checkPausedHolder((db, amount) -> {
            try (Sema sema = Manual.builder().build()) {
                call(program, null, "deposit", sema, db, 7L, amount);
            }
        });
    }

    /** Pauses the client of a job and of the leader initiator. The job runs its cleanup after the interrupt. */
    @SuppressWarnings({"rawtypes", "unchecked"}) // LockRegistry is not generic in Spring Integration 6
    private static void checkLossInRegistry(Runnable cleanup) throws Exception {
        String key = LocalCluster.uniqueName();
        ManualClock clock = ManualClock.running();
        AtomicBoolean interrupted = new AtomicBoolean();
        try (AnnotationConfigApplicationContext context = startLeadership(clock)) {
            LockRegistry registry = context.getBean(LockRegistry.class);
            Sema sema = context.getBean(Sema.class);
            CheckedRunnable<RuntimeException> work = () -> {
                Background.run(() -> clock.skip(sema, Duration.ofSeconds(30)));
                Background.parkUntilInterrupted();
                interrupted.set(true);
                cleanup.run();
            };
            assertThatThrownBy(() -> registry.executeLocked(key, work)).isInstanceOf(LockLostException.class);
            assertThat(interrupted).isTrue();
            assertThat(Thread.interrupted()).isFalse();
            Await.until("the candidate is elected again", () -> Manual.output().size() > 1);
        }
    }

    /** Starts the manual's registry and leader initiator, and waits for the election. */
    private static AnnotationConfigApplicationContext startLeadership(ManualClock clock) throws ClassNotFoundException {
        Manual.clearOutput();
        AnnotationConfigApplicationContext context = new AnnotationConfigApplicationContext();
        context.setClassLoader(manual.loader());
        context.registerBean(Sema.class, () -> Manual.builder().clock(clock).build());
        context.register(manual.load(manual.find("class Leadership")));
        context.refresh();
        Await.until("the candidate is elected", () -> !Manual.output().isEmpty());
        return context;
    }

    private static void run(Manual.Example example) throws Exception {
        Manual.clearOutput();
        Future<?> result;
        try (Sema sema = Manual.builder().build()) {
            result = start(() -> call(manual.load(example), null, "run", sema));
            boolean runsUntilClosed = example.code().contains(".await();");
            if (runsUntilClosed) {
                Await.until(
                        "it has printed",
                        () -> result.isDone()
                                || Manual.output().size() >= example.prints().size());
            } else {
                Await.until("it has ended", result::isDone);
            }
        }
        result.get(Await.LIMIT.toSeconds(), SECONDS);
        boolean printsConcurrently = example.code().contains(".spread(");
        if (printsConcurrently) {
            assertThat(Manual.output()).containsExactlyInAnyOrderElementsOf(example.prints());
        } else {
            assertThat(Manual.output()).isNotEmpty().isEqualTo(example.prints());
        }
    }

    /**
     * Takes the lock from a holder that is about to commit, and gives the next holder the chance to read before that.
     */
    private static void checkPausedHolder(Deposit deposit) throws Exception {
        try (Database database = new Database(Database.Server.POSTGRES)) {
            database.execute("ALTER TABLE account ADD id bigint DEFAULT 7");
            Connection observer = database.connect("");
            PausedCommit commit = new PausedCommit(database.connect(""));
            DataSource firstDb = dataSource(commit.connection());
            DataSource secondDb = dataSource(database.connect(""));

            Future<?> first = start(deposit, firstDb, 1);
            Await.until("the first holder is paused", () -> first.isDone() || commit.reached.get());
            if (first.isDone()) {
                first.get(); // throws its error
            }
            assertThat(commit.reached).isTrue();
            LocalCluster.shared().cli("release", "account/7", "--force");
            Future<?> second = start(deposit, secondDb, 10);
            String blocked = "SELECT count(*) FROM pg_stat_activity"
                    + " WHERE wait_event_type = 'Lock' AND datname = current_database()";
            Await.until(
                    "the second holder is blocked", () -> second.isDone() || Database.number(observer, blocked) > 0);
            commit.resume.countDown();

            second.get(Await.LIMIT.toSeconds(), SECONDS);
            Await.until("the first holder has ended", first::isDone);
            // After a stall of 10 s, PostgreSQL has ended the first transaction.
            assertThat(database.balance()).isEqualTo(commit.succeeded.get() ? 11 : 10);
        }
    }

    /** Returns a context with the manual's bean for the client. */
    private static AnnotationConfigApplicationContext newContext() throws ClassNotFoundException {
        AnnotationConfigApplicationContext context = new AnnotationConfigApplicationContext();
        context.setClassLoader(manual.loader());
        context.register(manual.load(manual.find("class SemaConfig")));
        return context;
    }

    private static DataSource dataSource(Connection connection) {
        return new DelegatingDataSource() {
            @Override
            public Connection getConnection() {
                return connection;
            }
        };
    }

    private static Object call(Class<?> type, Object instance, String name, Object... arguments) throws Exception {
        Method method = Stream.of(type.getDeclaredMethods())
                .filter(declared -> declared.getName().equals(name))
                .findFirst()
                .orElseThrow();
        method.setAccessible(true);
        return method.invoke(instance, arguments);
    }

    private static Future<?> start(Deposit deposit, DataSource db, long amount) {
        return start(() -> {
            deposit.run(db, amount);
            return null;
        });
    }

    private static Future<?> start(Callable<?> work) {
        FutureTask<?> task = new FutureTask<>(work);
        Thread thread = new Thread(task);
        thread.setDaemon(true);
        thread.start();
        return task;
    }

    @Nested
    class ReactorExample extends RealNodeFixture {
        private final Sinks.One<String> outcome = Sinks.one();
        private final AtomicReference<Hold> granted = new AtomicReference<>();

        @Test
        void holdsTheLockUntilTheWorkCompletes() throws Exception {
            Future<String> result = withLock(this::work).toFuture();
            awaitWork();
            assertBusy(lock);
            outcome.tryEmitValue("done").orThrow();
            assertThat(result).succeedsWithin(Await.LIMIT).isEqualTo("done");
            cluster.awaitFree(name);
        }

        @Test
        void acquiresForEachSubscription() throws Exception {
            Mono<Long> token = withLock(hold -> Mono.just(hold.token()));
            Long first = token.block(Await.LIMIT);
            assertThat(token.block(Await.LIMIT)).isGreaterThan(first);
        }

        @Test
        void passesTheContextToTheWork() throws Exception {
            Mono<String> user = withLock(hold -> Mono.deferContextual(context -> Mono.just(context.get("user"))));
            assertThat(user.contextWrite(Context.of("user", "ada")).block(Await.LIMIT))
                    .isEqualTo("ada");
        }

        @Test
        void releasesTheLockOfEmptyWork() throws Exception {
            assertThat(withLock(hold -> Mono.empty()).block(Await.LIMIT)).isNull();
            cluster.awaitFree(name);
        }

        @Test
        void releasesTheLockOfFailedWork() throws Exception {
            RuntimeException failure = new IllegalStateException("the work failed");
            Mono<String> signals = withLock(hold -> Mono.error(failure));
            Mono<String> throwsAtOnce = withLock(hold -> {
                throw failure;
            });
            for (Mono<String> failing : List.of(signals, throwsAtOnce)) {
                assertThatThrownBy(() -> failing.block(Await.LIMIT)).isSameAs(failure);
                cluster.awaitFree(name);
            }
        }

        @Test
        void cancellationLeavesTheQueue() throws Exception {
            try (Hold rival = lock.acquire()) {
                Disposable subscription = withLock(this::work).subscribe();
                Await.until("the request is queued", () -> sema.get(name).waiting() == 1);
                subscription.dispose();
                Await.until("the queue is empty", () -> sema.get(name).waiting() == 0);
            }
            cluster.awaitFree(name);
            assertThat(granted).hasNullValue();
        }

        @Test
        void cancellationNotifiesRunningWorkButKeepsItsLock() throws Exception {
            Disposable subscription = withLock(this::work).subscribe();
            awaitWork();
            AtomicBoolean notified = new AtomicBoolean();
            granted.get().onLost(loss -> notified.set(true));
            subscription.dispose();
            Await.until("the work is notified", notified::get);
            assertThatThrownBy(granted.get()::check).isInstanceOf(LockLostException.class);
            assertThat(outcome.currentSubscriberCount()).isOne();
            assertBusy(lock);
            outcome.tryEmitEmpty().orThrow();
            cluster.awaitFree(name);
        }

        @Test
        void reportsALossAfterTheWork() throws Exception {
            Future<String> result = withLock(this::work).toFuture();
            awaitWork();
            pauseClient();
            outcome.tryEmitValue("done").orThrow();
            assertThatThrownBy(() -> result.get(Await.LIMIT.toSeconds(), SECONDS))
                    .hasCauseInstanceOf(LockLostException.class);
        }

        private Mono<String> work(Hold hold) {
            granted.set(hold);
            return outcome.asMono();
        }

        private void awaitWork() {
            Await.until("the work has started", () -> outcome.currentSubscriberCount() == 1);
        }

        @SuppressWarnings("unchecked") // the example has the same signature
        private <T> Mono<T> withLock(Function<Hold, Mono<T>> work) throws Exception {
            Class<?> example = manual.load(manual.find("Mono<T> withLock"));
            return (Mono<T>) call(example, null, "withLock", lock, work);
        }
    }

    @Nested
    @Tag("databases")
    @ParameterizedClass
    @EnumSource(Database.Server.class)
    class SlowWorkWithJdbc {
        private static final long ACCOUNT = 8;
        private static final String NAME = "account/" + ACCOUNT;

        @Parameter
        Database.Server server;

        private final LocalCluster cluster = LocalCluster.shared();
        private final ManualClock clock = ManualClock.running();
        private final List<Connection> connections = new CopyOnWriteArrayList<>();

        @AutoClose
        private final Sema sema = cluster.builder().clock(clock).build();

        @AutoClose
        private Database database;

        @BeforeEach
        void open() throws SQLException {
            database = new Database(server);
            database.execute("ALTER TABLE account ADD id bigint DEFAULT " + ACCOUNT);
            database.execute("UPDATE account SET balance = 100");
        }

        @Test
        void slowCallHasTheLockButNoConnection() throws Exception {
            SlowCall slow = new SlowCall();
            Future<?> holder = startUntil(slow);
            assertThat(slow.balance).isCompletedWithValue(100L);
            assertThat(cluster.get(NAME).get("free").getAsBoolean()).isFalse();
            assertConnectionsAreClosed(1);

            slow.interest.complete(10L);
            Background.resultOf(holder);
            assertThat(database.balance()).isEqualTo(110);
            assertConnectionsAreClosed(2);
            cluster.awaitFree(NAME);
        }

        @Test
        void failedSlowCallWritesNothingAndReleasesTheLock() throws Exception {
            RuntimeException failure = new IllegalStateException("the provider is down");
            Future<?> holder = addInterest(source(this::connect), balance -> {
                throw failure;
            });

            assertThat(failureOf(holder)).isSameAs(failure);
            assertThat(database.balance()).isEqualTo(100);
            assertConnectionsAreClosed(1);
            cluster.awaitFree(NAME);
        }

        @Test
        void failedTransactionIsRolledBack() throws Exception {
            database.execute("DELETE FROM account");
            Connection pooled = connect();
            Future<?> holder = addInterest(new SingleConnectionDataSource(pooled, true), balance -> 10);

            assertThat(failureOf(holder)).isInstanceOf(SQLException.class).hasMessageContaining("does not exist");
            pooled.commit(); // as its next user would
            assertThat(database.tokens()).isEmpty();
            cluster.awaitFree(NAME);
        }

        @Test
        void pastHolderIsRejectedAfterSuccessorHasRead() throws Exception {
            SlowCall pastCall = new SlowCall();
            Future<?> past = startUntil(pastCall);
            cluster.cli("release", NAME, "--force");
            SlowCall nextCall = new SlowCall();
            Future<?> next = startUntil(nextCall);

            pastCall.interest.complete(1L);
            Await.until("the past holder has ended", past::isDone);
            nextCall.interest.complete(10L);
            Background.resultOf(next);

            assertThat(failureOf(past)).isInstanceOf(StaleTokenException.class);
            assertThat(database.balance()).isEqualTo(110);
            assertConnectionsAreClosed(4);
        }

        @Test
        void pastHolderIsRejectedAfterSuccessorHasWrittenAndCanRetry() throws Exception {
            SlowCall pastCall = new SlowCall();
            Future<?> past = startUntil(pastCall);
            cluster.cli("release", NAME, "--force");
            Background.resultOf(addInterest(source(this::connect), balance -> 10));

            pastCall.interest.complete(1L);
            assertThat(failureOf(past)).isInstanceOf(StaleTokenException.class);
            assertThat(database.balance()).isEqualTo(110);

            Background.resultOf(addInterest(source(this::connect), balance -> 1));
            assertThat(database.balance()).isEqualTo(111);
        }

        @Test
        void lossWithoutSuccessorDoesNotFailTheCommit() throws Exception {
            SlowCall slow = new SlowCall();
            Future<?> holder = startUntil(slow);
            cluster.cli("release", NAME, "--force");

            slow.interest.complete(10L);
            Background.resultOf(holder);
            assertThat(database.balance()).isEqualTo(110);
        }

        @Test
        void lossDuringTheReadSkipsTheSlowCall() throws Exception {
            DataSource pausing = source(() -> {
                cluster.cli("release", NAME, "--force");
                clock.skip(sema, Duration.ofSeconds(30));
                return connect();
            });
            Future<?> holder = addInterest(pausing, balance -> {
                throw new AssertionError("the slow call has started");
            });

            assertThat(failureOf(holder)).isInstanceOf(LockLostException.class);
        }

        private Future<?> addInterest(DataSource db, LongUnaryOperator fetchInterest) throws Exception {
            Class<?> program = manual.load(manual.find("static void addInterest"));
            return start(() -> call(program, null, "addInterest", sema, db, ACCOUNT, fetchInterest));
        }

        /** Starts the program, and returns when it has reached its slow call. */
        private Future<?> startUntil(SlowCall slow) throws Exception {
            Future<?> holder = addInterest(source(this::connect), slow);
            Await.until("the slow call has started", () -> holder.isDone() || slow.balance.isDone());
            if (holder.isDone()) {
                holder.get(); // throws its error
            }
            return holder;
        }

        private Connection connect() throws SQLException {
            Connection connection = database.connect("");
            connections.add(connection);
            return connection;
        }

        private void assertConnectionsAreClosed(int count) throws SQLException {
            assertThat(connections).hasSize(count);
            for (Connection connection : connections) {
                assertThat(connection.isClosed()).isTrue();
            }
        }

        private static DataSource source(Callable<Connection> connect) {
            return new DelegatingDataSource() {
                @Override
                public Connection getConnection() {
                    return assertDoesNotThrow(connect::call);
                }
            };
        }

        /** Returns the program's own exception, which reflection has wrapped. */
        private static Throwable failureOf(Future<?> holder) {
            return Background.failureOf(holder).getCause();
        }
    }

    /** A call that lasts until the test provides its result. */
    private static final class SlowCall implements LongUnaryOperator {
        final CompletableFuture<Long> balance = new CompletableFuture<>();
        final CompletableFuture<Long> interest = new CompletableFuture<>();

        @Override
        public long applyAsLong(long argument) {
            balance.complete(argument);
            return Background.resultOf(interest);
        }
    }

    /** Delays the commit of a connection. */
    private static final class PausedCommit implements InvocationHandler {
        final AtomicBoolean reached = new AtomicBoolean();
        final AtomicBoolean succeeded = new AtomicBoolean();
        final CountDownLatch resume = new CountDownLatch(1);
        private final Connection target;

        PausedCommit(Connection target) {
            this.target = target;
        }

        Connection connection() {
            return (Connection)
                    Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {Connection.class}, this);
        }

        @Override
        public Object invoke(Object proxy, Method method, Object[] arguments) throws Throwable {
            if (method.getName().equals("commit")) {
                commit();
                return null;
            }
            try {
                return method.invoke(target, arguments);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        }

        private void commit() throws SQLException, InterruptedException {
            reached.set(true);
            resume.await();
            target.commit();
            succeeded.set(true);
        }
    }
}
