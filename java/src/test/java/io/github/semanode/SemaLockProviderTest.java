package io.github.semanode;

import static java.time.Duration.ZERO;
import static java.time.Duration.ofDays;
import static java.time.Duration.ofHours;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.lang.ref.WeakReference;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockAssert;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockExtender;
import net.javacrumbs.shedlock.core.LockExtender.LockCanNotBeExtendedException;
import net.javacrumbs.shedlock.core.LockingTaskExecutor.Task;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

class SemaLockProviderTest {
    /** Longer than any skip of the clock, so that only the provider ends a lock. */
    private static final Duration TTL = ofDays(7);

    private final LocalCluster cluster = LocalCluster.shared();
    private final ManualClock clock = ManualClock.running();
    private final Sema sema = cluster.builder().clock(clock).build();
    private final SemaLockProvider provider = new SemaLockProvider(sema, "jobs/", TTL);
    private final String job = LocalCluster.uniqueName();
    private final String lockName = "jobs/" + job;

    @AfterEach
    void closeClient() {
        sema.close();
    }

    @Test
    void lockExcludesOtherRunsUntilUnlock() throws Exception {
        SimpleLock lock = lock(ofHours(1), ZERO);
        assertThat(isFree()).isFalse();
        assertThat(provider.lock(config(ofHours(1), ZERO))).isEmpty();

        lock.unlock();
        cluster.awaitFree(lockName);
        assertThatThrownBy(lock::unlock).isInstanceOf(IllegalStateException.class);
    }

    @Test
    void holdOfAJobCannotBeDetached() {
        SimpleLock lock = lock(ofHours(1), ZERO);
        Hold hold = SemaLockProvider.currentHold(job);
        assertThatThrownBy(hold::detach).isInstanceOf(InvalidRequestException.class);
        hold.check();
        lock.unlock();
        cluster.awaitFree(lockName);
    }

    @Test
    void crashCostsTheTtlInsteadOfLockAtMostFor() {
        SimpleLock lock = new SemaLockProvider(sema, "jobs/", ofSeconds(3))
                .lock(config(ofDays(1), ZERO))
                .orElseThrow();
        CompletableFuture<Void> resume = new CompletableFuture<>();
        sema.session().loop().submit(resume::join); // the client now sends nothing, as after a crash
        try {
            cluster.awaitFree(lockName);
        } finally {
            resume.complete(null);
        }
        lock.unlock();
    }

    @Test
    void crashWithTheJobsTtlBlocksTheJobOnlyUntilTheLockExpires() {
        SimpleLock lock = new SemaLockProvider(sema, "jobs/")
                .lock(config(ofSeconds(2), ZERO))
                .orElseThrow();
        CompletableFuture<Void> resume = new CompletableFuture<>();
        sema.session().loop().submit(resume::join);
        try (Sema other = cluster.client()) {
            cluster.awaitFree(lockName);
            SemaLockProvider next = new SemaLockProvider(other, "jobs/");
            next.lock(config(ofHours(1), ZERO)).orElseThrow().unlock();
        } finally {
            resume.complete(null);
        }
        lock.unlock();
    }

    @Test
    void lockAtMostForNotifiesTheJobAndReleasesTheLock() {
        SimpleLock lock = lock(ofHours(1), ZERO);
        Hold hold = SemaLockProvider.currentHold(job);
        CompletableFuture<LockLostException> notified = new CompletableFuture<>();
        hold.onLost(notified::complete);

        clock.skip(sema, ofMinutes(50));
        hold.check();
        clock.skip(sema, ofMinutes(10));

        assertThatThrownBy(hold::check).isInstanceOf(LockRevokedException.class).hasMessageContaining("maximum");
        assertThat(notified).succeedsWithin(Await.LIMIT);
        cluster.awaitFree(lockName);
        lock.unlock();
    }

    @Test
    void lockAtMostForMayExceedTheClustersLimit() {
        SimpleLock lock = lock(ofDays(30), ZERO);
        SimpleLock extended = lock.extend(ofSeconds(Long.MAX_VALUE), ZERO).orElseThrow();
        clock.skip(sema, ofHours(1));
        SemaLockProvider.currentHold(job).check();
        extended.unlock();
    }

    @Test
    void jobThatOverrunsNeitherSeesNorReleasesTheNextRunsLock() throws Exception {
        SimpleLock overrun = lock(ofHours(1), ZERO);
        Hold hold = SemaLockProvider.currentHold(job);
        clock.skip(sema, ofHours(1));
        cluster.awaitFree(lockName);
        SimpleLock next = onOtherThread(() -> lock(ofHours(1), ZERO)).get();

        assertThat(SemaLockProvider.currentHold(job)).isSameAs(hold);
        overrun.unlock();
        assertThat(isFree()).isFalse();
        next.unlock();
    }

    @Test
    void lockAtLeastForOutlastsTheClient() throws Exception {
        lock(ofHours(2), ofHours(1)).unlock();
        sema.close();
        assertThat(isFree()).isFalse();
    }

    @Test
    void extensionReplacesLockAtMostFor() {
        SimpleLock original = lock(ofHours(1), ZERO);
        Hold hold = SemaLockProvider.currentHold(job);
        clock.skip(sema, ofMinutes(30));
        SimpleLock extended = original.extend(ofHours(2), ZERO).orElseThrow();
        assertThatThrownBy(original::unlock).isInstanceOf(IllegalStateException.class);
        assertThatThrownBy(() -> original.extend(ofHours(2), ZERO)).isInstanceOf(IllegalStateException.class);

        clock.skip(sema, ofMinutes(110));
        hold.check();
        clock.skip(sema, ofMinutes(10));
        assertThat(hold.isHeld()).isFalse();
        cluster.awaitFree(lockName);
        extended.unlock();
    }

    @Test
    void extendedMinimumDefersTheRelease() throws Exception {
        lock(ofHours(1), ZERO).extend(ofHours(3), ofHours(2)).orElseThrow().unlock();
        clock.skip(sema, ofMinutes(110));
        assertThat(isFree()).isFalse();

        clock.skip(sema, ofMinutes(10));
        cluster.awaitFree(lockName);
    }

    @Test
    void closingTheClientPerformsADeferredRelease() {
        lock(ofHours(1), ZERO).extend(ofHours(3), ofHours(2)).orElseThrow().unlock();
        sema.close();
        cluster.awaitFree(lockName);
    }

    @Test
    void failedExtensionReachesTheCaller() {
        Task overrun = () -> {
            clock.skip(sema, ofHours(1));
            LockExtender.extendActiveLock(ofHours(1), ZERO);
        };
        assertThatThrownBy(() -> execute(job, overrun)).isInstanceOf(LockCanNotBeExtendedException.class);
    }

    @Test
    void lostLockCannotBeExtended() {
        SimpleLock lock = lock(ofDays(30), ZERO);
        clock.skip(sema, TTL);
        assertThat(lock.extend(ofHours(1), ZERO)).isEmpty();
        lock.unlock();
    }

    @Test
    void unlockAfterALossKeepsTheJobsException() {
        IOException failure = new IOException("the job failed");
        Task failing = () -> {
            cluster.cli("release", lockName, "--force");
            throw failure;
        };
        assertThatThrownBy(() -> execute(job, failing)).isSameAs(failure);
    }

    @Test
    void anotherThreadCanUnlock() throws Exception {
        SimpleLock lock = lock(ofHours(1), ZERO);
        onOtherThread(() -> {
                    lock.unlock();
                    return true;
                })
                .get();
        cluster.awaitFree(lockName);
        assertThatThrownBy(() -> SemaLockProvider.currentHold(job)).isInstanceOf(IllegalStateException.class);
    }

    @Test
    void interruptedThreadCanUnlockButNotLock() {
        SimpleLock lock = lock(ofHours(1), ZERO);
        Thread.currentThread().interrupt();
        try {
            lock.unlock();
            assertThatThrownBy(() -> lock(ofHours(1), ZERO))
                    .isInstanceOf(LockException.class)
                    .hasCauseInstanceOf(InterruptedException.class);
            assertThat(Thread.currentThread().isInterrupted()).isTrue();
        } finally {
            Thread.interrupted();
        }
        cluster.awaitFree(lockName);
    }

    @Test
    void outageIsAnErrorInsteadOfABusyLock() throws Exception {
        try (ServerSocket silent = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"));
                Sema cutOff = cluster.builder()
                        .endpoints("127.0.0.1:" + silent.getLocalPort())
                        .clock(clock)
                        .build()) {
            FutureTask<?> run = onOtherThread(() -> new SemaLockProvider(cutOff, "").lock(config(ofHours(1), ZERO)));
            Await.until("the acquire has ended", () -> {
                clock.skip(cutOff, ofSeconds(5));
                return run.isDone();
            });
            assertThatThrownBy(run::get)
                    .cause()
                    .isInstanceOf(LockException.class)
                    .hasCauseInstanceOf(UnavailableException.class);
        }
    }

    @Test
    void nestedAndReenteredJobsGetTheirOwnHolds() throws Throwable {
        String inner = LocalCluster.uniqueName();
        CompletableFuture<String> names = new CompletableFuture<>();
        Task reentered = () -> {
            LockAssert.assertLocked();
            names.complete(SemaLockProvider.currentHold(job).name() + " "
                    + SemaLockProvider.currentHold(inner).name());
        };
        execute(job, () -> {
            execute(inner, () -> execute(job, reentered));
            SemaLockProvider.currentHold(job).check();
        });
        assertThat(names).isCompletedWithValue(lockName + " jobs/" + inner);
        assertThatThrownBy(() -> SemaLockProvider.currentHold(job)).hasMessageContaining("runs no job");
    }

    @Test
    void lockThatIsNeverUnlockedIsCollectedAfterItsMaximum() {
        lock(ofHours(1), ZERO);
        WeakReference<Hold> hold = new WeakReference<>(SemaLockProvider.currentHold(job));
        clock.skip(sema, ofHours(1));
        cluster.awaitFree(lockName);
        Await.until("the hold is collected", () -> {
            System.gc();
            return hold.get() == null;
        });
    }

    @Test
    void invalidSettingsAreRejected() {
        assertThatThrownBy(() -> new SemaLockProvider(sema, "jobs\n")).isInstanceOf(InvalidRequestException.class);
        assertThatThrownBy(() -> new SemaLockProvider(sema, "jobs/", ZERO)).isInstanceOf(InvalidRequestException.class);
        assertThatThrownBy(() -> lock(ofDays(9), ofDays(8)))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContaining("lockAtLeastFor");
    }

    private SimpleLock lock(Duration atMost, Duration atLeast) {
        return provider.lock(config(atMost, atLeast)).orElseThrow();
    }

    private LockConfiguration config(Duration atMost, Duration atLeast) {
        return new LockConfiguration(Instant.now(), job, atMost, atLeast);
    }

    private void execute(String name, Task task) throws Throwable {
        LockConfiguration config = new LockConfiguration(Instant.now(), name, ofHours(1), ZERO);
        new DefaultLockingTaskExecutor(provider).executeWithLock(task, config);
    }

    private boolean isFree() throws IOException {
        return cluster.get(lockName).get("free").getAsBoolean();
    }

    private static <T> FutureTask<T> onOtherThread(Callable<T> work) {
        FutureTask<T> task = new FutureTask<>(work);
        new Thread(task).start();
        return task;
    }
}
