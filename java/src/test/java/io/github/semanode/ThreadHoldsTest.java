package io.github.semanode;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.internal.runtime.Text;
import java.time.Duration;
import org.junit.jupiter.api.Test;

/** Requests of a thread for a name that it already holds. */
class ThreadHoldsTest extends RealNodeFixture {
    private final NamedLock other = sema.lock(LocalCluster.uniqueName()).ttl(TTL);

    @Test
    void endlessWaitForAViewIsRejected() {
        inView(lock, () -> {
            assertRejected(lock::acquire);
            assertRejected(() -> lock.run(Hold::check));
            assertRejected(lock.shared()::acquire);
            assertRejected(other.also(name).asLock()::lock);
        });
    }

    @Test
    void endlessWaitForAFurtherNameOfAViewIsRejected() {
        SemaLock further = lock.asLock();
        inView(other.also(name), () -> {
            assertRejected(further::lock);
            assertRejected(further::lockInterruptibly);
            assertThat(further.isHeldByCurrentThread()).isFalse();
            assertThatThrownBy(further::unlock).isInstanceOf(IllegalMonitorStateException.class);
        });
    }

    @Test
    void triesAndTimedWaitsFindAViewBusy() {
        inView(other.also(name), () -> {
            assertBusy(lock);
            assertThat(lock.asLock().tryLock()).isFalse();
            assertThat(lock.asLock().tryLock(1, MILLISECONDS)).isFalse();
            assertThatThrownBy(lock.waitLimit(Duration.ofMillis(1))::acquire).isInstanceOf(LockHeldException.class);
        });
    }

    @Test
    void blockAlsoRejectsTimedWaits() throws Exception {
        lock.run(hold -> assertRejected(() -> lock.asLock().tryLock(1, MILLISECONDS)));
    }

    @Test
    void readerMayReadAgainButNotWaitToWrite() {
        inView(lock.shared(), () -> {
            lock.shared().run(Hold::check);
            assertRejected(lock::acquire);
        });
    }

    @Test
    void permitsOfAViewAndABlockAddUpOnlyForAnEndlessWait() {
        NamedLock semaphore = lock.permits(2);
        NamedLock.Task<RuntimeException> takeThird = hold -> {
            assertRejected(semaphore::acquire);
            assertThat(semaphore.tryAcquire(Duration.ofMillis(1))).isEmpty();
        };
        inView(semaphore, () -> semaphore.run(takeThird));
    }

    @Test
    void threadMayWaitForAViewWithAMaximumHoldTime() {
        assertQueuesBehindView(lock.atMost(TTL), () -> {});
    }

    @Test
    void threadMayWaitForAViewThatItHasLost() {
        assertQueuesBehindView(lock, this::pauseClient);
    }

    @Test
    void threadMayWaitForAHoldThatAnotherThreadCloses() throws Exception {
        Hold first = lock.acquire();
        Background<Boolean> closer = closeOnceAwaited(first);
        lock.run(Hold::check);
        closer.result();
    }

    private void assertQueuesBehindView(NamedLock held, Runnable beforeWait) {
        Background.Action wait = () -> {
            held.asLock().lock();
            beforeWait.run();
            Background<Boolean> closer = closeOnceAwaited(held.asLock().hold());
            lock.run(Hold::check);
            closer.result();
        };
        Background.run(wait).result();
    }

    private Background<Boolean> closeOnceAwaited(Hold hold) {
        return Background.run(() -> {
            cluster.awaitWaiters(name, 1);
            hold.release(loss -> {});
        });
    }

    /** Uses another thread, so that an endless wait fails the test. */
    private void inView(NamedLock held, Background.Action action) {
        Background.Action locked = () -> {
            held.asLock().lock();
            try {
                action.run();
            } finally {
                held.asLock().unlock();
            }
        };
        Background.run(locked).result();
        assertThat(sema.threadHolds().isEmpty()).isTrue();
    }

    private void assertRejected(Background.Action request) {
        assertThatThrownBy(request::run)
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContainingAll("wait for itself", Text.quote(name));
    }
}
