package io.github.semanode;

import java.util.concurrent.CountDownLatch;
import org.jspecify.annotations.Nullable;

/**
 * Passes one result from the loop to a thread that waits outside any monitor. Unlike a CompletableFuture, it never runs
 * other tasks of a ForkJoinPool on that thread, which could wait for the same lock.
 */
final class Handoff implements Acquisition.Receiver {
    private final CountDownLatch done = new CountDownLatch(1);

    // Guarded by this.
    private @Nullable Hold hold;
    private @Nullable SemaException error;
    private boolean abandoned;
    private boolean wasQueued;

    @Override
    public synchronized void queued() {
        wasQueued = true;
    }

    @Override
    public void granted(Hold granted) {
        synchronized (this) {
            if (abandoned) {
                granted.undo();
                return;
            }
            hold = granted;
        }
        done.countDown();
    }

    @Override
    public void failed(SemaException failure) {
        complete(failure);
    }

    /** Ends the wait without a hold. */
    void complete(@Nullable SemaException failure) {
        synchronized (this) {
            error = failure;
        }
        done.countDown();
    }

    /** Waits for the result. After an interrupt, it undoes the hold, whether that has arrived or arrives later. */
    void await() throws InterruptedException {
        try {
            done.await();
        } catch (InterruptedException e) {
            abandon();
            throw e;
        }
    }

    /** Waits for the result, and keeps the thread's interrupt status. */
    void awaitUninterruptibly() {
        boolean interrupted = false;
        while (done.getCount() > 0) {
            try {
                done.await();
            } catch (InterruptedException e) {
                interrupted = true;
            }
        }
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    /** Reports whether the acquire has had a queue position. */
    synchronized boolean wasQueued() {
        return wasQueued;
    }

    synchronized void throwIfFailed() {
        if (error != null) {
            error.fillInStackTrace(); // it has that of the loop
            throw error;
        }
    }

    synchronized Hold hold() {
        throwIfFailed();
        if (hold == null) {
            throw new IllegalStateException("the acquire has no result");
        }
        return hold;
    }

    private synchronized void abandon() {
        abandoned = true;
        if (hold != null) {
            hold.undo();
        }
    }
}
