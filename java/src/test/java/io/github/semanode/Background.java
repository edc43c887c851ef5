package io.github.semanode;

import static java.util.Objects.requireNonNull;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;

/** A blocking call on a thread of its own. */
final class Background<T> {
    interface Action {
        void run() throws Exception;
    }

    private final FutureTask<T> task;
    private final Thread thread;

    private Background(Callable<T> call) {
        task = new FutureTask<>(call);
        thread = new Thread(task, "test-caller");
        thread.setDaemon(true);
    }

    static <T> Background<T> call(Callable<T> call) {
        Background<T> background = new Background<>(call);
        background.thread.start();
        return background;
    }

    static Background<Boolean> run(Action action) {
        return call(() -> {
            action.run();
            return true;
        });
    }

    /** Waits for a future, which must succeed. */
    static <T> T resultOf(Future<T> future) {
        try {
            return future.get(Await.LIMIT.toNanos(), NANOSECONDS);
        } catch (ExecutionException | InterruptedException | TimeoutException e) {
            throw new AssertionError("the call has no result", e);
        }
    }

    /** Waits for a future, which must fail. */
    static Throwable failureOf(Future<?> future) {
        try {
            throw new AssertionError("the call returned " + future.get(Await.LIMIT.toNanos(), NANOSECONDS));
        } catch (ExecutionException e) {
            return requireNonNull(e.getCause());
        } catch (InterruptedException | TimeoutException e) {
            throw new AssertionError("the call has not ended", e);
        }
    }

    /** Blocks until the current thread is interrupted. */
    static void sleepUntilInterrupted() throws InterruptedException {
        Thread.sleep(Await.LIMIT);
        throw new AssertionError("the thread was not interrupted");
    }

    /** Like {@link #sleepUntilInterrupted}, but leaves the interrupt status set. */
    static void parkUntilInterrupted() {
        try {
            sleepUntilInterrupted();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    T result() {
        return resultOf(task);
    }

    Throwable failure() {
        return failureOf(task);
    }

    Thread thread() {
        return thread;
    }

    /** Reports whether the call is blocked rather than finished. It waits until the call is one of the two. */
    boolean isBlocked() {
        Await.until("the call blocks or ends", () -> thread.getState() != Thread.State.RUNNABLE);
        return !task.isDone();
    }
}
