package io.github.semanode;

import static io.github.semanode.ConformanceDriver.emit;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import com.google.gson.JsonObject;
import java.time.Duration;
import java.util.Locale;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;

/** Runs one acquire and its block with {@link NamedLock#run}, and reports them to the conformance suite. */
final class ConformanceAcquisition {
    static final Duration CHECK_INTERVAL = Duration.ofMillis(10);

    private final NamedLock lock;
    private final String id;
    private final String variant;
    private final long checkInterval;
    private final Thread thread = daemon(this::run);

    private final CountDownLatch leave = new CountDownLatch(1);
    private final CompletableFuture<Void> reported = new CompletableFuture<>();
    private final AtomicLong confirmed = new AtomicLong();
    private CompletableFuture<Void> background = CompletableFuture.completedFuture(null);
    private long left;

    private ConformanceAcquisition(NamedLock lock, JsonObject command) {
        this.lock = lock;
        this.id = ConformanceDriver.text(command, "id");
        this.variant = ConformanceDriver.text(command, "block");
        Duration checkEvery = ConformanceDriver.duration(command, "checkEvery");
        this.checkInterval = Math.max(checkEvery.toNanos(), CHECK_INTERVAL.toNanos());
    }

    /** Returns once the thread has handed its request to the client, so that requests keep their order. */
    static ConformanceAcquisition start(NamedLock lock, JsonObject command) {
        ConformanceAcquisition acquisition = new ConformanceAcquisition(lock, command);
        acquisition.thread.start();
        while (acquisition.isStarting()) {
            LockSupport.parkNanos(100_000);
        }
        return acquisition;
    }

    void release() {
        leave.countDown();
    }

    void cancel() {
        release();
        thread.interrupt();
    }

    void awaitReport() {
        reported.join();
    }

    private boolean isStarting() {
        Thread.State state = thread.getState();
        return state == Thread.State.RUNNABLE || state == Thread.State.BLOCKED;
    }

    private void run() {
        JsonObject ended = event("ended");
        try {
            lock.run(this::block);
            ended.addProperty("outcome", "released");
        } catch (InterruptedException | RuntimeException e) {
            ended.addProperty("outcome", outcome(e));
            ended.addProperty("error", e.toString());
            if (e instanceof LockRevokedException revoked) {
                ended.addProperty("reason", revoked.reason().name().toLowerCase(Locale.ROOT));
            }
        }
        background.join();
        ended.addProperty("confirmed", confirmed.get());
        ended.addProperty("at", left);
        emit(ended);
        reported.complete(null);
    }

    private void block(Hold hold) throws InterruptedException {
        if (variant.equals("reentering")) {
            reenter();
        }
        if (variant.equals("background")) {
            background = CompletableFuture.runAsync(
                    () -> workUntilStopped(hold), task -> daemon(task).start());
        }
        JsonObject acquired = event("acquired");
        acquired.addProperty("token", Long.toString(hold.token()));
        acquired.addProperty("at", now());
        emit(acquired);
        if (variant.equals("detaching")) {
            hold.detach(); // the end of the block must then do nothing
            return;
        }

        boolean usesListener = variant.equals("signal") || variant.equals("graceful");
        if (usesListener) {
            hold.onLost(loss -> emit(event(variant.equals("graceful") ? "stopping" : "lost")));
        }
        boolean isCleaningUp = false;
        while (leave.getCount() > 0) {
            confirm(hold);
            boolean interrupted = pause();
            if (interrupted && isCleaningUp) {
                throw new InterruptedException("the cleanup was interrupted");
            }
            isCleaningUp |= interrupted && variant.equals("graceful");
            if (interrupted && !usesListener && !hold.isHeld()) {
                emit(event("lost"));
            }
        }
        left = now();
    }

    /** Waits until the next check is due, and reports whether the thread was interrupted. */
    private boolean pause() {
        try {
            var _ = leave.await(checkInterval, NANOSECONDS);
            return false;
        } catch (InterruptedException e) {
            return true;
        }
    }

    private void reenter() throws InterruptedException {
        try {
            lock.run(inner -> {});
        } catch (InvalidRequestException expected) {
            return;
        }
        throw new IllegalStateException("the lock was granted within itself");
    }

    private void workUntilStopped(Hold hold) {
        while (confirm(hold)) {
            LockSupport.parkNanos(checkInterval);
        }
    }

    /** Records the time if the lock is still held. */
    private boolean confirm(Hold hold) {
        long now = now(); // read first, so that a delay cannot make a correct client look late
        boolean held = variant.equals("signal") ? hold.isHeld() : passesCheck(hold);
        if (held) {
            confirmed.accumulateAndGet(now, Math::max);
        }
        return held;
    }

    private static boolean passesCheck(Hold hold) {
        try {
            hold.check();
            return true;
        } catch (LockLostException | NotHeldException e) {
            return false;
        }
    }

    private static String outcome(Exception e) {
        if (e instanceof LockLostException) {
            return "lost";
        }
        if (e instanceof LockHeldException) {
            return "busy";
        }
        if (e instanceof UnavailableException || e instanceof OutcomeUnknownException) {
            return "unavailable";
        }
        return e instanceof InterruptedException ? "canceled" : "failed";
    }

    private JsonObject event(String type) {
        JsonObject event = ConformanceDriver.event(type);
        event.addProperty("id", id);
        return event;
    }

    /** Returns CLOCK_MONOTONIC in microseconds, which the driver shares with the suite. */
    static long now() {
        return System.nanoTime() / 1000;
    }

    private static Thread daemon(Runnable task) {
        Thread thread = new Thread(task);
        thread.setDaemon(true);
        return thread;
    }
}
