package io.github.semanode;

import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.grpc.netty.shaded.io.netty.util.concurrent.FastThreadLocalThread;
import java.util.List;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;

/**
 * The threads of one client. They are daemon platform threads that start on demand. The program shares none of the
 * pools, and its code runs only on the threads of {@link #callBack}, so it cannot delay a renewal.
 */
final class Threads {
    private static final int IDLE_SECONDS = 10;

    private final Set<Thread> started = ConcurrentHashMap.newKeySet();
    private final ThreadPoolExecutor connectors = pool("sema-connect", Integer.MAX_VALUE, new SynchronousQueue<>());
    private final ThreadPoolExecutor callbacks = pool("sema-callback", Integer.MAX_VALUE, new SynchronousQueue<>());
    /** Starts the threads of callbacks. Thousands can be due at once, which would hold up the I/O thread. */
    private final ThreadPoolExecutor dispatcher = pool("sema-dispatch", 1, new LinkedBlockingQueue<>());

    /** The size of {@link #started} at which its dead threads are removed. Guarded by this. */
    private int pruneAt;

    /** Returns the executor for the blocking steps of a connection: name lookups, files and TLS handshakes. */
    Executor connectors() {
        return connectors;
    }

    /** Runs code of the program. Each task has a thread to itself, so it may block. */
    void callBack(Runnable task) {
        dispatcher.execute(() -> callbacks.execute(task));
    }

    /** Returns a thread on which Netty pools its objects. */
    Thread newIoThread(Runnable task) {
        return newThread("sema-io", () -> FastThreadLocalThread.runWithFastThreadLocal(task));
    }

    Thread newThread(String name, Runnable task) {
        boolean inheritThreadLocals = false;
        return register(new Thread(null, task, name, 0, inheritThreadLocals));
    }

    boolean includesCurrentThread() {
        return started.contains(Thread.currentThread());
    }

    /** Makes the threads of the pools exit once they are idle. A later task still runs, on a thread of its own. */
    void stop() {
        connectors.shutdownNow();
        dispatcher.shutdown();
        callbacks.shutdown();
    }

    /** Waits until all threads have exited, or until the timeout has passed. */
    void join(long timeout) throws InterruptedException {
        long start = System.nanoTime();
        for (Thread thread : List.copyOf(started)) {
            NANOSECONDS.timedJoin(thread, timeout - (System.nanoTime() - start));
        }
    }

    private ThreadPoolExecutor pool(String name, int size, BlockingQueue<Runnable> queue) {
        return new ThreadPoolExecutor(
                0,
                size,
                IDLE_SECONDS,
                SECONDS,
                queue,
                worker -> newThread(name, worker),
                (task, stopped) -> newThread(name, task).start());
    }

    private synchronized Thread register(Thread thread) {
        thread.setDaemon(true);
        if (started.size() >= pruneAt) {
            started.removeIf(other -> other.getState() == Thread.State.TERMINATED);
            pruneAt = 2 * started.size() + 1;
        }
        started.add(thread);
        return thread;
    }
}
