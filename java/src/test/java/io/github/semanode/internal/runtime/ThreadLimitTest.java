package io.github.semanode.internal.runtime;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.Await;
import io.github.semanode.ManualClock;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The client in a process that cannot start further threads. */
class ThreadLimitTest {
    private static final int PLENTY = 1_000;

    /** The number of threads that can still start. */
    private final Semaphore available = new Semaphore(PLENTY);

    private final AtomicInteger failedStarts = new AtomicInteger();
    private final Threads threads = new Threads(this::newThread);
    private final Watchdog watchdog = new Watchdog(threads);
    private final Loop loop = new Loop(new Clock(ManualClock.stopped()), threads, watchdog);

    @AfterEach
    void stop() {
        available.release(PLENTY);
        watchdog.stop();
        loop.submit(loop::stop);
        threads.stop();
    }

    @Test
    void callbacksAndConnectionsShareTheReservedThread() {
        runOnLoop();
        available.drainPermits();

        CountDownLatch tasks = new CountDownLatch(20);
        for (int i = 0; i < 10; i++) {
            threads.callBack(tasks::countDown);
            threads.connect(tasks::countDown);
        }
        Await.until("all tasks have run", () -> tasks.getCount() == 0);
    }

    @Test
    void blockedCallbackDelaysOthersOnlyUntilThreadCanStart() {
        runOnLoop();
        available.drainPermits();
        Semaphore finish = new Semaphore(0);
        threads.callBack(finish::acquireUninterruptibly);
        Await.until("the first callback is blocked", finish::hasQueuedThreads);

        AtomicBoolean ran = new AtomicBoolean();
        failedStarts.set(0);
        threads.callBack(() -> ran.set(true));
        Await.until("a thread has failed to start", () -> failedStarts.get() > 0);
        available.release();
        Await.until("the second callback has run", ran::get);
        finish.release();
    }

    @ParameterizedTest
    @ValueSource(ints = {0, 1, 2, 3})
    void failedFirstCallHasNoEffect(int remainingThreads) {
        available.drainPermits();
        available.release(remainingThreads);
        AtomicBoolean ran = new AtomicBoolean();
        assertThatThrownBy(() -> loop.submit(() -> ran.set(true))).isInstanceOf(OutOfMemoryError.class);

        available.release(PLENTY);
        runOnLoop();
        assertThat(ran).isFalse();
    }

    private void runOnLoop() {
        AtomicBoolean ran = new AtomicBoolean();
        loop.submit(() -> ran.set(true));
        Await.until("the loop has run", ran::get);
    }

    private Thread newThread(Runnable task) {
        if (!available.tryAcquire()) {
            failedStarts.incrementAndGet();
            throw new OutOfMemoryError("unable to create native thread");
        }
        return new Thread(task);
    }
}
