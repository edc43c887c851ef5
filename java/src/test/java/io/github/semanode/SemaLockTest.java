package io.github.semanode;

import static java.util.concurrent.TimeUnit.DAYS;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.time.Duration;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class SemaLockTest extends RealNodeFixture {
    private final SemaLock view = lock.asLock();

    /** Otherwise, closing the client would wait for the locks of a test that has failed. */
    @AfterEach
    void endLeases() {
        pauseClient();
    }

    @Test
    void allViewsOfANameShareTheCountOfAThread() throws Exception {
        view.lock();
        long token = view.hold().token();
        SemaLock other = sema.lock(name).asLock();
        assertThat(other.tryLock()).isTrue();
        assertThat(other.hold().token()).isEqualTo(token);
        view.unlock();
        assertBusy(lock);
        other.unlock();
        cluster.awaitFree(name);
    }

    @Test
    void holdOfAViewCannotBeDetached() {
        view.lock();
        assertThatThrownBy(view.hold()::detach).isInstanceOf(InvalidRequestException.class);
        view.hold().check();
        view.unlock();
        cluster.awaitFree(name);
    }

    @Test
    void anotherThreadCanNeitherEnterNorUnlock() {
        view.lock();
        assertThat(Background.call(view::tryLock).result()).isFalse();
        assertThat(Background.call(() -> view.tryLock(1, MILLISECONDS)).result())
                .isFalse();
        assertThat(Background.run(view::unlock).failure()).isInstanceOf(IllegalMonitorStateException.class);
        view.unlock();
    }

    @Test
    void reenteringALostLockThrowsAndKeepsTheCount() {
        view.lock();
        pauseClient();
        assertThatThrownBy(view::tryLock).isInstanceOf(LockLostException.class);
        assertThatThrownBy(() -> view.tryLock(1, DAYS)).isInstanceOf(LockLostException.class);
        assertThatThrownBy(view::lock).isInstanceOf(LockLostException.class);
        assertThatThrownBy(view::unlock).isInstanceOf(LockLostException.class);
        assertThatThrownBy(view::unlock).isInstanceOf(IllegalMonitorStateException.class);
        assertThat(Thread.interrupted()).isFalse();
    }

    @Test
    void isHeldByCurrentThreadDependsOnTheThreadAndTheMode() {
        SemaLock reader = lock.shared().asLock();
        assertThat(reader.isHeldByCurrentThread()).isFalse();
        reader.lock();
        assertThat(reader.isHeldByCurrentThread()).isTrue();
        assertThat(view.isHeldByCurrentThread()).isFalse();
        assertThat(Background.call(reader::isHeldByCurrentThread).result()).isFalse();
        reader.unlock();
        assertThat(reader.isHeldByCurrentThread()).isFalse();
    }

    /** A capital letter locks the read or the write view, and a small one unlocks it. */
    @ParameterizedTest
    @ValueSource(strings = {"WRrw", "WRwr", "WWRRwrwr", "WRwWrw", "RRrr"})
    void readAndWriteViewsAreCountedSeparately(String steps) throws Exception {
        SemaLock reader = lock.shared().asLock();
        int reads = 0;
        int writes = 0;
        for (String step : steps.split("", steps.length())) {
            switch (step) {
                case "R" -> {
                    reader.lock();
                    reads++;
                }
                case "r" -> {
                    reader.unlock();
                    reads--;
                }
                case "W" -> {
                    view.lock();
                    writes++;
                }
                default -> {
                    view.unlock();
                    writes--;
                }
            }
            assertThat(reader.isHeldByCurrentThread()).isEqualTo(reads > 0);
            assertThat(view.isHeldByCurrentThread()).isEqualTo(writes > 0);
            if (reads + writes > 0) {
                assertBusy(lock);
            }
        }
        cluster.awaitFree(name);
    }

    @Test
    void viewWhoseModeIsNotLockedUnlocksTheOtherMode() {
        SemaLock reader = lock.shared().asLock();
        view.lock();
        view.lock();
        reader.unlock();
        reader.lock();
        assertThat(reader.isHeldByCurrentThread()).isTrue();

        reader.lock();
        view.unlock();
        view.unlock();
        view.lock();
        assertThat(view.isHeldByCurrentThread()).isTrue();
        view.unlock();
        reader.unlock();
        cluster.awaitFree(name);
    }

    @Test
    void skippedNestedUnlocksNeverExpireAndTheExceptionCountsThem() {
        view.lock();
        view.lock();
        for (int i = 0; i < 3; i++) {
            pauseClient();
            assertThat(view.isHeldByCurrentThread()).isFalse();
            Background.call(() -> sema.get(name)).result(); // the loop has run its timers
        }
        assertThatThrownBy(view::tryLock)
                .isInstanceOf(LockLostException.class)
                .hasMessageContainingAll("could not be renewed", "2 skipped", "unlock() unconditionally", "atLeast");
    }

    @Test
    void reenteringAfterTheMaximumHoldTimeReportsThatReason() {
        lock.atMost(Duration.ofMinutes(5)).asLock().lock();
        pauseClient();
        assertThatThrownBy(view::lock)
                .hasMessageContaining("1 skipped")
                .isInstanceOfSatisfying(
                        LockRevokedException.class,
                        e -> assertThat(e.reason()).isEqualTo(LockRevokedException.Reason.MAXIMUM));
    }

    @Test
    void newSessionDoesNotHideTheLossFromTheOuterCode() {
        SemaLock reader = lock.shared().asLock(); // the lost lock does not block another reader
        reader.lock();
        LoopFault.TIMER.injectAndAwait(sema);
        Await.until("the lock is lost", reader.hold()::isLost);
        assertThatThrownBy(reader::lock).isInstanceOf(LockLostException.class);
        assertThatThrownBy(reader::unlock).isInstanceOf(LockLostException.class);
        reader.lock();
        reader.unlock();
    }

    @Test
    void threadThatSkipsTheUnlockOfALostLockCanLockAgain() throws Exception {
        view.lock();
        Hold lost = view.hold();
        pauseClient();
        assertThat(view.isHeldByCurrentThread()).isFalse();
        assertThat(lost.isClosed()).as("released while its work may still run").isFalse();

        assertThat(view.tryLock(Await.LIMIT.toMillis(), MILLISECONDS)).isTrue();
        assertThat(view.hold().token()).isGreaterThan(lost.token());
        view.unlock();
        cluster.awaitFree(name);
    }

    @Test
    void innerQueriesDoNotHideTheLossFromTheOuterCode() {
        view.lock();
        view.lock();
        pauseClient();
        for (int i = 0; i < 3; i++) {
            assertThat(view.isHeldByCurrentThread()).isFalse();
            assertThatThrownBy(view::lock).isInstanceOf(LockLostException.class);
        }
        view.unlock();
        assertThatThrownBy(view::lock).isInstanceOf(LockLostException.class);
        assertThat(view.hold().isClosed()).isFalse();

        assertThat(view.isHeldByCurrentThread()).isFalse();
        view.lock();
        view.unlock();
        cluster.awaitFree(name);
    }

    @Test
    void unlockStillReleasesAndThrowsAfterTheLossWasReported() {
        view.lock();
        pauseClient();
        assertThat(view.isHeldByCurrentThread()).isFalse();
        assertThatThrownBy(view::unlock).isInstanceOf(LockLostException.class);
        cluster.awaitFree(name);
    }

    @Test
    void skippedUnlockLeavesNoStateBehind() {
        view.lock();
        pauseClient();
        assertThat(view.isHeldByCurrentThread()).isFalse();
        Await.until("the state is removed", () -> {
            pauseClient();
            return sema.threadHolds().isEmpty();
        });
    }

    @Test
    void guardedUnlockReleasesTheLockOfAClosingClient() {
        view.lock();
        sema.session().close();
        Await.until("the holder is notified", () -> !view.hold().isHeld());
        assertThat(view.isHeldByCurrentThread()).isTrue();
        view.unlock();
        cluster.awaitFree(name);
    }

    @Test
    void lockKeepsWaitingAfterAnInterrupt() {
        view.lock();
        Background<Boolean> waiter = Background.call(() -> {
            view.lock();
            view.unlock();
            return Thread.interrupted();
        });
        cluster.awaitWaiters(name, 1);
        waiter.thread().interrupt();
        view.unlock();
        assertThat(waiter.result()).isTrue();
    }

    @Test
    void lockInterruptiblyLeavesTheQueueAfterAnInterrupt() {
        view.lock();
        Background<Boolean> waiter = Background.run(view::lockInterruptibly);
        cluster.awaitWaiters(name, 1);
        waiter.thread().interrupt();
        assertThat(waiter.failure()).isInstanceOf(InterruptedException.class);
        cluster.awaitWaiters(name, 0);
        view.unlock();
    }

    @Test
    void writerMayReenterAsReaderButReaderCannotUpgrade() {
        SemaLock reader = lock.shared().asLock();
        view.lock();
        assertThat(reader.tryLock()).isTrue();
        reader.unlock();
        view.unlock();

        reader.lock();
        assertThatThrownBy(view::tryLock).isInstanceOf(InvalidRequestException.class);
        reader.unlock();
    }

    @Test
    void namesWithOneHashCodeAreSeparateLocksWhoseStateEndsWithTheUnlock() {
        SemaLock one = sema.lock(name + "Aa").ttl(TTL).asLock();
        SemaLock other = sema.lock(name + "BB").ttl(TTL).asLock();
        one.lock();
        other.lock();
        assertThat(other.hold().token()).isNotEqualTo(one.hold().token());
        assertThat(Background.call(one::tryLock).result()).isFalse();
        assertThat(sema.threadHolds().isEmpty()).isFalse();
        one.unlock();
        other.unlock();
        assertThat(sema.threadHolds().isEmpty()).isTrue();
    }

    @Test
    void threadsExcludeEachOtherAndSeeEarlierWrites() {
        int[] counter = {0};
        Background.Action increments = () -> {
            for (int i = 0; i < 15; i++) {
                view.lock();
                try {
                    int read = counter[0];
                    LockSupport.parkNanos(100_000);
                    counter[0] = read + 1;
                } finally {
                    view.unlock();
                }
            }
        };
        Stream.generate(() -> Background.run(increments)).limit(8).toList().forEach(Background::result);
        assertThat(counter[0]).isEqualTo(8 * 15);
    }
}
