package io.github.semanode.internal.runtime;

import io.github.semanode.ClientClosedException;
import io.github.semanode.SemaException;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.BiConsumer;
import org.jspecify.annotations.Nullable;

/**
 * Fails a session whose loop cannot continue, once and permanently. It is safe for concurrent use.
 *
 * <p>The usual cause is a full heap, which may stay full for longer than a lease. The watchdog therefore has a thread
 * in reserve, and stops all work under locks without allocating memory. Everything else waits until memory is free.
 */
public final class Watchdog {
    /** A lock or a call that relies on the loop. The methods may be called repeatedly, and as the loop finishes it. */
    public interface Dependent {
        /** Does what cannot wait for free memory, so it must not allocate any. */
        default void halt() {}

        /** Notifies the program. It must neither block nor run code of the program. */
        void clientFailed();
    }

    private static final String FAILED =
            "the client's I/O thread has failed: its locks are lost, and the next call starts a new thread";

    /** The bytes that must be free before the program is notified, because its callbacks run only once. */
    private static final int REPORT_MEMORY = 256 * 1024;

    private static final int RETRY_MILLISECONDS = 500;

    @SuppressWarnings("UnnecessaryLambda") // its first evaluation allocates
    private static final BiConsumer<Dependent, Boolean> HALT = (dependent, _) -> dependent.halt();

    private final Threads threads;
    /** A map, because iterating over a set allocates. Guarded by this until the failure, and constant after it. */
    private final Map<Dependent, Boolean> dependents = new LinkedHashMap<>();

    private volatile @Nullable Throwable cause;
    private volatile boolean closing;

    // Guarded by this.
    private boolean started;
    private boolean stopped;

    public Watchdog(Threads threads) {
        this.threads = threads;
    }

    /** Starts the thread, unless it has started. */
    synchronized void start() {
        if (!started) {
            threads.newThread("sema-watchdog", this::run).start();
            started = true;
        }
    }

    /** Makes the thread exit, and ignores later failures. */
    public synchronized void stop() {
        stopped = true;
        notifyAll();
    }

    /** Fails the session, unless it has failed or closed. It allocates no memory. */
    public synchronized void fail(Throwable error) {
        if (cause == null && !stopped) {
            cause = error;
            notifyAll();
        }
    }

    public boolean hasFailed() {
        return cause != null;
    }

    /** Records that the program has closed the client, which a failed loop cannot do. */
    public void markClosing() {
        closing = true;
    }

    public boolean isClosing() {
        return closing;
    }

    /** Pauses before the retry of a step that ran out of memory. It allocates none. */
    void pauseForMemory() {
        pause(RETRY_MILLISECONDS);
    }

    /** Returns the exception for a call that the loop cannot serve, because the session has failed or is closed. */
    public SemaException rejection(String lockName) {
        Throwable known = cause;
        return known == null || closing ? new ClientClosedException(lockName) : new SemaException(FAILED, known);
    }

    /** Watches a dependent until it is removed. If the session has failed, this notifies it at once. */
    public void add(Dependent dependent) {
        synchronized (this) {
            if (cause == null) {
                dependents.put(dependent, true);
                return;
            }
        }
        dependent.halt();
        dependent.clientFailed();
    }

    public synchronized void remove(Dependent dependent) {
        if (cause == null) {
            dependents.remove(dependent);
        }
    }

    /** Returns the number of dependents, for tests. */
    public synchronized int size() {
        return dependents.size();
    }

    private void run() {
        Throwable failure = awaitFailure();
        if (failure == null) {
            return;
        }
        while (!tryReport(failure)) {
            pauseForMemory();
        }
    }

    /** Returns null if the client has closed instead. */
    private synchronized @Nullable Throwable awaitFailure() {
        while (cause == null && !stopped) {
            pause(0);
        }
        return cause;
    }

    /** Returns false if the process has too little memory to finish. */
    private boolean tryReport(Throwable failure) {
        try {
            dependents.forEach(HALT);
            var _ = new byte[REPORT_MEMORY];
            threads.reserve(); // the full heap may have ended these threads too
            for (Dependent dependent : dependents.keySet()) {
                dependent.clientFailed();
            }
            logAndStopThreads(failure);
            return true;
        } catch (OutOfMemoryError e) {
            return false;
        }
    }

    private void logAndStopThreads(Throwable failure) {
        try {
            Log.error(FAILED, failure);
        } finally {
            threads.stop();
        }
    }

    /** Waits for a change of state, without a time limit if that is 0. */
    @SuppressWarnings("WaitNotInLoop") // the callers loop
    private synchronized void pause(long milliseconds) {
        try {
            wait(milliseconds);
        } catch (InterruptedException e) {
            // The client never interrupts this thread, and a failure must still be reported.
        }
    }
}
