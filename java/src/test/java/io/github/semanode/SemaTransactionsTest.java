package io.github.semanode;

import static io.github.semanode.SemaTransactions.holdUntilCompletion;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_SUPPORTS;
import static org.springframework.transaction.support.TransactionSynchronizationManager.registerSynchronization;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.springframework.jdbc.datasource.AbstractDataSource;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionTemplate;

/** Uses Spring's JDBC transaction manager, with connections that only record how each transaction ends. */
class SemaTransactionsTest {
    private static final Duration TTL = Duration.ofHours(1);

    private final LocalCluster cluster = LocalCluster.shared();
    private final ManualClock clock = ManualClock.running();
    private final Sema sema = cluster.builder().clock(clock).build();
    private final String name = LocalCluster.uniqueName();
    private final NamedLock lock = sema.lock(name).ttl(TTL).waitLimit(Await.LIMIT);
    private final DataSourceTransactionManager manager = new DataSourceTransactionManager(new RecordingDataSource());
    private final List<String> events = new CopyOnWriteArrayList<>();
    private volatile Executable duringCommit = () -> {};

    @AfterEach
    void closeClient() {
        sema.close();
    }

    @Test
    void nextTransactionGetsTheLockOnlyAfterTheCommit() throws Exception {
        Runnable secondWork = () -> {
            holdUntilCompletion(lock);
            events.add("second reads");
        };
        FutureTask<Boolean> second = new FutureTask<>(() -> inTransaction(secondWork), true);
        duringCommit = () -> {
            duringCommit = () -> {};
            new Thread(second).start();
            cluster.awaitWaiters(name, 1);
        };

        inTransaction(() -> holdUntilCompletion(lock));
        second.get();

        assertThat(events).containsExactly("commit", "second reads", "commit");
        cluster.awaitFree(name);
    }

    @Test
    void holdOfATransactionCannotBeDetached() {
        inTransaction(() -> {
            Hold hold = holdUntilCompletion(lock);
            assertThatThrownBy(hold::detach).isInstanceOf(InvalidRequestException.class);
        });
        assertThat(events).containsExactly("commit");
        cluster.awaitFree(name);
    }

    @Test
    void lossBeforeTheCommitRollsBack() {
        Runnable work = () -> {
            holdUntilCompletion(lock);
            loseLock();
        };
        assertThatThrownBy(() -> inTransaction(work)).isInstanceOf(LockLostException.class);
        assertThat(events).containsExactly("rollback");
    }

    @Test
    void lossInAnotherSynchronizationRollsBack() {
        Runnable work = () -> {
            holdUntilCompletion(lock);
            registerSynchronization(new TransactionSynchronization() {
                @Override
                public int getOrder() {
                    return LOWEST_PRECEDENCE - 1;
                }

                @Override
                public void beforeCommit(boolean readOnly) {
                    loseLock();
                }
            });
        };
        assertThatThrownBy(() -> inTransaction(work)).isInstanceOf(LockLostException.class);
        assertThat(events).containsExactly("rollback");
    }

    @Test
    void lossDuringTheCommitDoesNotFailACommittedTransaction() {
        duringCommit = this::loseLock;
        inTransaction(() -> holdUntilCompletion(lock));
        assertThat(events).containsExactly("commit");
    }

    @Test
    void rollbackReleasesTheLock() {
        IllegalStateException failure = new IllegalStateException("the work failed");
        Runnable work = () -> {
            holdUntilCompletion(lock);
            throw failure;
        };
        assertThatThrownBy(() -> inTransaction(work)).isSameAs(failure);
        cluster.awaitFree(name);
    }

    @Test
    void failedCommitReleasesTheLock() {
        duringCommit = () -> {
            throw new SQLException("the connection was closed");
        };
        assertThatThrownBy(() -> inTransaction(() -> holdUntilCompletion(lock)))
                .isInstanceOf(TransactionSystemException.class);
        cluster.awaitFree(name);
    }

    @Test
    void callWithoutATransactionIsRejected() {
        assertThatThrownBy(() -> holdUntilCompletion(lock))
                .isInstanceOf(IllegalTransactionStateException.class)
                .hasMessageContaining("@Transactional");
        assertThatThrownBy(() -> inTransaction(PROPAGATION_SUPPORTS, () -> holdUntilCompletion(lock)))
                .isInstanceOf(IllegalTransactionStateException.class);
    }

    @Test
    void secondCallInATransactionReturnsTheSameHold() {
        String other = LocalCluster.uniqueName();
        inTransaction(() -> {
            Hold hold = holdUntilCompletion(lock.also(other));
            assertThat(holdUntilCompletion(sema.lock(other).waitLimit(Duration.ZERO)))
                    .isSameAs(hold);
            for (int propagation : new int[] {PROPAGATION_REQUIRED, PROPAGATION_NESTED}) {
                inTransaction(
                        propagation, () -> assertThat(holdUntilCompletion(lock)).isSameAs(hold));
                hold.check();
            }
        });
        cluster.awaitFree(name);
    }

    @Test
    void lockOfANestedTransactionLastsUntilTheOuterOneEnds() {
        inTransaction(() -> {
            inTransaction(PROPAGATION_NESTED, () -> holdUntilCompletion(lock));
            assertThat(sema.lock(name).asLock().tryLock()).isFalse();
        });
        cluster.awaitFree(name);
    }

    @Test
    void holdOfAnotherClientIsNotReused() {
        try (Sema other = cluster.client()) {
            inTransaction(() -> {
                holdUntilCompletion(lock);
                assertThatThrownBy(() -> holdUntilCompletion(other.lock(name).waitLimit(Duration.ZERO)))
                        .isInstanceOf(LockHeldException.class);
            });
        }
    }

    @Test
    void upgradeIsRejected() {
        inTransaction(() -> {
            holdUntilCompletion(lock.shared());
            assertThatThrownBy(() -> holdUntilCompletion(lock))
                    .isInstanceOf(InvalidRequestException.class)
                    .hasMessageContaining("weaker mode");
        });
    }

    @Test
    void newTransactionCannotTakeTheLockOfASuspendedOne() {
        inTransaction(() -> {
            Hold hold = holdUntilCompletion(lock);
            assertThatThrownBy(() -> inTransaction(PROPAGATION_REQUIRES_NEW, () -> holdUntilCompletion(lock)))
                    .isInstanceOf(InvalidRequestException.class)
                    .hasMessageContaining("suspended transaction");
            assertThat(holdUntilCompletion(lock)).isSameAs(hold);
        });
        assertThat(events).containsExactly("rollback", "commit");
    }

    @Test
    void newTransactionReleasesOnlyItsOwnLock() {
        NamedLock inner = sema.lock(LocalCluster.uniqueName()).ttl(TTL);
        inTransaction(() -> {
            Hold outer = holdUntilCompletion(lock);
            inTransaction(PROPAGATION_REQUIRES_NEW, () -> holdUntilCompletion(inner));
            cluster.awaitFree(inner.name());
            outer.check();
        });
    }

    @Test
    void listenerOfTheCompletionCanTakeTheLockAgain() {
        inTransaction(() -> {
            registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCompletion(int status) {
                    inTransaction(PROPAGATION_REQUIRES_NEW, () -> holdUntilCompletion(lock));
                }
            });
            holdUntilCompletion(lock);
        });
        assertThat(events).containsExactly("commit", "commit");
    }

    @Test
    void transactionAndViewDoNotWaitForEachOtherForever() {
        NamedLock unlimited = sema.lock(name).ttl(TTL);
        SemaLock view = unlimited.asLock();
        Background.Action nested = () -> {
            inTransaction(() -> {
                holdUntilCompletion(unlimited);
                assertThat(view.tryLock()).isFalse();
                assertThatThrownBy(view::lock).hasMessageContaining("until its transaction completes");
            });
            view.lock();
            assertThatThrownBy(() -> inTransaction(() -> holdUntilCompletion(unlimited)))
                    .hasMessageContaining("through asLock()");
            view.unlock();
        };
        Background.run(nested).result();
        assertThat(sema.threadHolds().isEmpty()).isTrue();
    }

    @Test
    void interruptRollsBackAndKeepsTheStatus() {
        Thread.currentThread().interrupt();
        try {
            assertThatThrownBy(() -> inTransaction(() -> holdUntilCompletion(lock)))
                    .isInstanceOf(SemaException.class)
                    .hasCauseInstanceOf(InterruptedException.class);
            assertThat(Thread.currentThread().isInterrupted()).isTrue();
        } finally {
            Thread.interrupted();
        }
        assertThat(events).containsExactly("rollback");
    }

    @Test
    void failedCommitReleasesAKeptLock() {
        duringCommit = () -> {
            throw new SQLException("the connection was closed");
        };
        assertThatThrownBy(() -> inTransaction(() -> Ledger.runUnchecked(() -> lock.run(Hold::check))))
                .isInstanceOf(TransactionSystemException.class);
        cluster.awaitFree(name);
    }

    private void loseLock() {
        clock.skip(sema, TTL);
    }

    private void inTransaction(Runnable work) {
        inTransaction(PROPAGATION_REQUIRED, work);
    }

    private void inTransaction(int propagation, Runnable work) {
        TransactionTemplate template = new TransactionTemplate(manager);
        template.setPropagationBehavior(propagation);
        template.executeWithoutResult(status -> work.run());
    }

    private static <T> T stub(Class<T> type, InvocationHandler handler) {
        return type.cast(
                Proxy.newProxyInstance(SemaTransactionsTest.class.getClassLoader(), new Class<?>[] {type}, handler));
    }

    private final class RecordingDataSource extends AbstractDataSource {
        @Override
        public Connection getConnection() {
            return stub(Connection.class, (connection, method, arguments) -> switch (method.getName()) {
                case "commit" -> {
                    duringCommit.execute();
                    yield events.add("commit");
                }
                case "rollback" -> events.add("rollback");
                case "getMetaData" -> stub(DatabaseMetaData.class, (metaData, supportsSavepoints, none) -> true);
                case "setSavepoint" -> stub(Savepoint.class, (savepoint, any, none) -> "savepoint");
                case "toString" -> "connection";
                default -> false;
            });
        }

        @Override
        public Connection getConnection(String user, String password) {
            return getConnection();
        }
    }
}
