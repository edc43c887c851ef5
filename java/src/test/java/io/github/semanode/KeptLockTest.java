package io.github.semanode;

import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static java.util.concurrent.TimeUnit.MINUTES;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_SUPPORTS;
import static org.springframework.transaction.support.TransactionSynchronizationManager.registerSynchronization;

import io.github.semanode.internal.runtime.Text;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionTemplate;

/** Locks that are released in Spring's transactions. {@link EnclosingTransactionTest} repeats this with databases. */
class KeptLockTest extends RealNodeFixture {
    /** The blocking ways to take a lock. */
    enum Form {
        RUN,
        CALL,
        ACQUIRE,
        TRY_ACQUIRE,
        TRY_ACQUIRE_WITH_WAIT,
        LOCK,
        LOCK_INTERRUPTIBLY,
        TRY_LOCK,
        TRY_LOCK_WITH_WAIT,
        INTERRUPTING_VIEW,
        MULTI_LOCK,
        ALL_PERMITS,
        SHEDLOCK,
    }

    private final Ledger memory = new MemoryLedger();
    private final String second = LocalCluster.uniqueName();
    private final String third = LocalCluster.uniqueName();

    Ledger ledger() {
        return memory;
    }

    boolean hasSavepoints() {
        return true;
    }

    @AfterEach
    final void threadHasNoLocksLeft() {
        assertThat(sema.threadHolds().isEmpty()).isTrue();
    }

    @Test
    void nextHolderWaitsForTheCommit() throws Exception {
        assertNextHolderReadsAllDeposits(1, () -> lock.run(hold -> deposit()));
    }

    @ParameterizedTest
    @EnumSource
    void everyFormIsKeptAndCanBeTakenAgain(Form form) throws Exception {
        assertNextHolderReadsAllDeposits(2, () -> {
            depositUnder(form);
            depositUnder(form);
        });
    }

    @Test
    void workThatIsDoneOrHasReadItsTokenIsNotExempt() throws Exception {
        assertNextHolderReadsAllDeposits(
                1,
                () -> lock.run(hold -> {
                    assertThat(hold.token()).isPositive();
                    deposit();
                    hold.markDone();
                }));
    }

    @Test
    void workWithATokenCheckIsNotExempt() throws Exception {
        assertNextHolderReadsAllDeposits(1, () -> lock.run(this::fencedDeposit));
    }

    @Test
    void workWithAnInnerTransactionIsNotExempt() throws Exception {
        assertNextHolderReadsAllDeposits(
                1,
                () -> lock.run(hold -> {
                    inNewTransaction(() -> {});
                    deposit();
                }));
    }

    @Test
    void blockThatThrowsIsNotExempt() throws Exception {
        NamedLock.Task<IOException> failing = hold -> {
            deposit();
            throw new IOException("Spring commits after a checked exception");
        };
        assertNextHolderReadsAllDeposits(
                1, () -> assertThatThrownBy(() -> lock.run(failing)).isInstanceOf(IOException.class));
    }

    @Test
    void lockFromBeforeTheTransactionIsKeptIfItIsReleasedInside() throws Exception {
        Hold hold = lock.acquire();
        assertNextHolderReadsAllDeposits(1, () -> {
            deposit();
            hold.close();
        });
    }

    @Test
    void rollbackReleasesTheLock() throws Exception {
        IllegalStateException failure = new IllegalStateException("the work failed");
        Background.Action work = () -> {
            lock.run(hold -> deposit());
            throw failure;
        };
        assertThatThrownBy(() -> inTransaction(work)).isSameAs(failure);
        assertThat(isFree(name)).isTrue();
    }

    @Test
    void ignoreTransactionReleasesAtOnce() {
        inTransaction(() -> {
            lock.ignoreTransaction().ttl(TTL).run(Hold::check);
            assertThat(isFree(name)).isTrue();
        });
    }

    @Test
    void viewThatReentersAnIgnoringOneIsKept() throws Exception {
        SemaLock outer = lock.ignoreTransaction().asLock();
        assertNextHolderReadsAllDeposits(1, () -> {
            outer.lock();
            depositUnder(Form.LOCK);
            outer.unlock();
        });
    }

    @Test
    void lockWithSeveralHoldersIsReleasedAtOnce() {
        inTransaction(() -> {
            lock.permits(2).run(Hold::check);
            lock.shared().run(Hold::check);
            assertThat(isFree(name)).isTrue();
        });
    }

    @Test
    void lockIsReleasedAtOnceWhereNoWriteAwaitsACommit() {
        Background.Action work = () -> {
            lock.run(Hold::check);
            assertThat(isFree(name)).isTrue();
        };
        TransactionTemplate readOnly = new TransactionTemplate(ledger().manager());
        readOnly.setReadOnly(true);
        readOnly.executeWithoutResult(status -> Ledger.runUnchecked(work));
        ledger().inTransaction(PROPAGATION_SUPPORTS, work);
        inTransaction(() -> ledger().inTransaction(PROPAGATION_NOT_SUPPORTED, work));
    }

    @Test
    void innerTransactionReleasesOnlyItsOwnLocks() {
        inTransaction(() -> {
            lock.run(Hold::check);
            inNewTransaction(() -> sema.lock(second).ttl(TTL).run(Hold::check));
            assertThat(isFree(second)).isTrue();
            assertThat(isFree(name)).isFalse();
        });
    }

    @Test
    void innerTransactionCannotTakeAKeptLock() {
        inTransaction(() -> {
            lock.run(Hold::check);
            assertThatThrownBy(() -> inNewTransaction(
                            () -> lock.waitLimit(Duration.ofMillis(1)).run(Hold::check)))
                    .isInstanceOf(InvalidRequestException.class)
                    .hasMessageContainingAll(name, "ignoreTransaction");
            assertThat(isFree(name)).isFalse();
        });
    }

    @Test
    void callbacksOfTheCommitFindTheLockFreeAndKeepNothing() {
        AtomicBoolean called = new AtomicBoolean();
        inTransaction(() -> {
            afterCommit(() -> {
                assertThat(isFree(name)).isTrue();
                lock.run(Hold::check);
                assertThat(isFree(name)).isTrue();
                called.set(true);
            });
            lock.run(Hold::check);
        });
        assertThat(called).isTrue();
    }

    @Test
    void lockThatIsReleasedInACallbackIsNotLeftBehind() throws Exception {
        Hold hold = lock.acquire();
        inTransaction(() -> afterCommit(hold::close));
        assertThat(isFree(name)).isTrue();
    }

    @Test
    void closedHoldStaysClosedWhileItsLockIsTakenAgain() {
        inTransaction(() -> {
            Hold first = lock.call(hold -> hold);
            lock.run(again -> {
                first.close();
                assertThat(first.isHeld()).isFalse();
                assertThatThrownBy(first::check).isInstanceOf(NotHeldException.class);
                assertThatThrownBy(first::detach).isInstanceOf(NotHeldException.class);
                assertThat(again.token()).isEqualTo(first.token());
                again.check();
            });
        });
    }

    @Test
    void lockThatIsTakenAgainIsNotReentrant() {
        inTransaction(() -> {
            lock.run(Hold::check);
            lock.run(hold -> assertBusy(lock));
        });
    }

    @Test
    void laterHoldCannotReleaseAKeptLockEarly() throws Exception {
        inTransaction(() -> {
            lock.run(Hold::check);
            lock.ignoreTransaction().run(Hold::check);
            Background.run(lock.acquire()::close).result();
            Hold hold = lock.acquire();
            inNewTransaction(hold::close);
            assertThat(isFree(name)).isFalse();
        });
        assertThat(isFree(name)).isTrue();
    }

    @Test
    void laterHoldCanOutlastTheTransactionAndBeKeptByTheNext() throws Exception {
        AtomicReference<Hold> open = new AtomicReference<>();
        inTransaction(() -> {
            lock.run(Hold::check);
            open.set(lock.acquire());
        });
        open.get().check();
        assertNextHolderReadsAllDeposits(1, () -> {
            deposit();
            open.get().close();
        });
    }

    @Test
    void holdUntilCompletionTakesAKeptLock() throws Exception {
        assertNextHolderReadsAllDeposits(2, () -> {
            lock.run(hold -> deposit());
            SemaTransactions.holdUntilCompletion(lock);
            deposit();
        });
    }

    @Test
    void commitDoesNotReleaseADetachedLock() throws Exception {
        inTransaction(() -> {
            lock.run(Hold::check);
            lock.run(Hold::detach);
        });
        assertThat(isFree(name)).isFalse();
    }

    @Test
    void partOfAKeptMultiLockHasItsOwnSlots() {
        NamedLock runners = sema.lock(second).permits(3).weight(2);
        inTransaction(() -> {
            Hold all = lock.also(runners).call(hold -> hold);
            List<Hold.Part> reversed = runners.also(name).call(Hold::parts);
            assertThat(reversed).isEqualTo(all.parts().reversed());
            assertThat(lock.shared().call(Hold::parts))
                    .containsExactly(new Hold.Part(name, List.of(), "" + all.token()));
            assertThat(lock.permits(3).weight(2).call(Hold::slots)).containsExactly(0, 1);
        });
    }

    @Test
    void lossAfterTheBlockIsOnlyLogged() throws Exception {
        AtomicBoolean notified = new AtomicBoolean();
        try (Warnings warnings = new Warnings(Text.quote(name))) {
            inTransaction(() -> {
                lock.run(hold -> {
                    hold.onLost(loss -> notified.set(true));
                    deposit();
                });
                pauseClient();
            });
            assertThat(warnings.messages()).singleElement().asString().contains("before its transaction ended");
        }
        sema.close(); // waits for the threads of listeners
        assertThat(notified).isFalse();
        assertThat(ledger().balance()).isEqualTo(1);
    }

    @Test
    void lostLockIsAcquiredAnew() {
        inTransaction(() -> {
            long first = lock.call(Hold::token);
            pauseClient();
            assertThat(lock.call(Hold::token)).isGreaterThan(first);
        });
    }

    @Test
    void forcedReleaseDuringAnUnfencedBlockRollsBack() throws Exception {
        NamedLock.Task<IOException> forced = hold -> {
            deposit();
            cluster.cli("release", name, "--force");
        };
        assertThatThrownBy(() -> inTransaction(() -> lock.run(forced))).isInstanceOf(LockLostException.class);
        assertThat(ledger().balance()).isZero();
    }

    @Test
    void databaseAloneDecidesAfterATokenCheck() throws Exception {
        inTransaction(() -> lock.run(hold -> {
            fencedDeposit(hold);
            sema.releaseToken(name, hold.token());
        }));
        assertThat(ledger().balance()).isEqualTo(1);
    }

    @Test
    void blockThatIsCutOffThrowsAndStillKeepsItsLock() {
        inTransaction(() -> {
            assertThatThrownBy(() -> lock.run(Hold::cutOffAtMaximum)).isInstanceOf(LockRevokedException.class);
            assertThat(isFree(name)).isFalse();
        });
    }

    @Test
    void closingClientKeepsTheLockAndDoesNotWaitForItself() throws Exception {
        inTransaction(() -> {
            try (Hold hold = lock.acquire()) {
                sema.session().close();
                Await.until("the holder is notified", () -> !hold.isHeld());
            }
            assertThatThrownBy(lock::acquire).isInstanceOf(ClientClosedException.class);
            assertThat(sema.threadHolds().isInsideBlockOrTransaction()).isTrue();
            sema.close();
            assertThat(isFree(name)).isFalse();
        });
        assertThat(isFree(name)).isTrue();
    }

    @Test
    void throttleAdmitsOneCall() {
        NamedLock throttle = lock.atLeast(ofHours(1));
        inTransaction(() -> {
            throttle.tryAcquire().orElseThrow().close();
            assertBusy(throttle);
        });
    }

    @Test
    void throttleGetsItsMinimumAfterAPlainLock() throws Exception {
        inTransaction(() -> {
            lock.run(Hold::check);
            lock.atLeast(ofHours(1)).run(Hold::check);
        });
        assertThat(isFree(name)).isFalse();
    }

    @Test
    void batchGetsANewGrantOnceHalfOfTheMaximumHasPassed() {
        NamedLock limited = lock.atMost(ofMinutes(10));
        inTransaction(() -> {
            long first = limited.call(Hold::token);
            skip(ofMinutes(3));
            assertThat(limited.call(Hold::token)).isEqualTo(first);
            skip(ofMinutes(3));
            long renewed = limited.call(Hold::token);
            assertThat(renewed).isGreaterThan(first);
            assertThat(lock.shared().call(Hold::token)).as("without a maximum").isEqualTo(renewed);
            skip(ofMinutes(6));
            assertThat(lock.call(Hold::token)).as("without a maximum").isGreaterThan(renewed);
        });
    }

    @Test
    void fencedMultiLockGivesWayToAnOverlappingOne() throws Exception {
        assertNextHolderReadsAllDeposits(2, () -> {
            lock.also(second).run(this::fencedDeposit);
            lock.also(third).run(this::fencedDeposit);
            assertThat(isFree(second)).isTrue();
        });
    }

    @Test
    void unfencedMultiLockRejectsAnOverlappingOneBeforeItsBlock() throws Exception {
        assertNextHolderReadsAllDeposits(1, () -> {
            lock.also(second).run(hold -> deposit());
            assertOverlapIsRejected();
        });
    }

    @Test
    void tokenCheckOfAnotherTransactionOrOfSomeNamesDoesNotCount() {
        inTransaction(() -> {
            lock.also(second).run(hold -> inNewTransaction(() -> ledger().checkToken(hold)));
            sema.lock(second).run(ledger()::checkToken);
            assertOverlapIsRejected();
        });
    }

    @Test
    void tokenCheckCountsUnlessASavepointUndoesIt() {
        assumeTrue(hasSavepoints(), "JpaTransactionManager has no savepoints by default");
        NamedLock both = lock.also(second);
        inTransaction(() -> {
            undoWithSavepoint(() -> both.run(ledger()::checkToken));
            assertOverlapIsRejected();
            undoWithSavepoint(() -> both.run(ledger()::checkToken));
            assertOverlapIsRejected();
            both.run(ledger()::checkToken);
            undoWithSavepoint(() -> {});
            lock.also(third).run(Hold::check);
        });
    }

    @Test
    void multiLocksThatShareOnlyAReadLockAreBothKept() {
        NamedLock catalog = sema.lock(third).shared();
        inTransaction(() -> {
            lock.also(catalog).atMost(ofHours(1)).run(Hold::check);
            sema.lock(second).ttl(TTL).also(catalog).run(Hold::check);
            assertThat(isFree(name)).isFalse();
            assertThat(isFree(second)).isFalse();
        });
    }

    @Test
    void jobStaysLockedAfterTheMinimumOfItsExtension() throws Exception {
        assertNextHolderReadsAllDeposits(1, () -> {
            SimpleLock job = startJob().extend(ofHours(1), ofMinutes(1)).orElseThrow();
            Hold hold = SemaLockProvider.currentHold(name);
            deposit();
            job.unlock();
            skip(ofMinutes(2));
            Await.until("the minimum has ended", hold::isClosed);
        });
    }

    final void inTransaction(Background.Action work) {
        ledger().inTransaction(work);
    }

    final void deposit() {
        ledger().deposit();
    }

    /** Starts the next deposit between the work and its commit. Without a kept lock, it would read the old balance. */
    final void assertNextHolderReadsAllDeposits(int deposits, Background.Action work) throws Exception {
        CompletableFuture<Background<?>> next = new CompletableFuture<>();
        inTransaction(() -> {
            work.run();
            assertThat(isFree(name)).as("free before the commit").isFalse();
            next.complete(Background.run(() -> inTransaction(() -> lock.run(hold -> deposit()))));
            cluster.awaitWaiters(name, 1);
        });
        next.get().result();
        assertThat(ledger().balance()).isEqualTo(deposits + 1);
        assertThat(isFree(name)).isTrue();
    }

    private void assertOverlapIsRejected() {
        NamedLock overlapping = lock.also(third).waitLimit(Duration.ofMillis(1));
        assertThatThrownBy(() -> overlapping.run(hold -> deposit()))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContaining("one multi-lock");
    }

    private void depositUnder(Form form) throws InterruptedException {
        SemaLock view = form == Form.INTERRUPTING_VIEW ? lock.asLock().interruptOnLoss() : lock.asLock();
        switch (form) {
            case RUN -> lock.run(hold -> deposit());
            case CALL -> lock.call(this::depositAndReturnToken);
            case ACQUIRE -> depositAndThen(lock.acquire()::close);
            case TRY_ACQUIRE -> depositAndThen(lock.tryAcquire().orElseThrow()::close);
            case TRY_ACQUIRE_WITH_WAIT ->
                depositAndThen(lock.tryAcquire(Await.LIMIT).orElseThrow()::close);
            case LOCK, INTERRUPTING_VIEW -> {
                view.lock();
                depositAndThen(view::unlock);
            }
            case LOCK_INTERRUPTIBLY -> {
                view.lockInterruptibly();
                depositAndThen(view::unlock);
            }
            case TRY_LOCK -> {
                assertThat(view.tryLock()).isTrue();
                depositAndThen(view::unlock);
            }
            case TRY_LOCK_WITH_WAIT -> {
                assertThat(view.tryLock(1, MINUTES)).isTrue();
                depositAndThen(view::unlock);
            }
            case MULTI_LOCK -> sema.lock(second).ttl(TTL).shared().also(name).run(hold -> deposit());
            case ALL_PERMITS -> lock.permits(2).weight(2).run(hold -> deposit());
            case SHEDLOCK -> depositAndThen(startJob()::unlock);
        }
    }

    private long depositAndReturnToken(Hold hold) {
        deposit();
        return hold.token();
    }

    private void depositAndThen(Runnable release) {
        deposit();
        release.run();
    }

    private void fencedDeposit(Hold hold) throws Exception {
        ledger().checkToken(hold);
        deposit();
    }

    private SimpleLock startJob() {
        LockConfiguration job = new LockConfiguration(Instant.now(), name, ofHours(1), Duration.ZERO);
        return new SemaLockProvider(sema, "").lock(job).orElseThrow();
    }

    private void undoWithSavepoint(Background.Action work) {
        new TransactionTemplate(ledger().manager(), new DefaultTransactionDefinition(PROPAGATION_NESTED))
                .executeWithoutResult(status -> {
                    Ledger.runUnchecked(work);
                    status.setRollbackOnly();
                });
    }

    private void inNewTransaction(Background.Action work) {
        ledger().inTransaction(PROPAGATION_REQUIRES_NEW, work);
    }

    private boolean isFree(String lockName) throws IOException {
        return cluster.get(lockName).get("free").getAsBoolean();
    }

    private static void afterCommit(Background.Action callback) {
        registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                Ledger.runUnchecked(callback);
            }
        });
    }
}
