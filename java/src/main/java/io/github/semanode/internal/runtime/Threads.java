package io.github.semanode.internal.runtime;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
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
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * The threads of one session, which are daemon platform threads. The program shares none of the pools, and its code runs
 * only on the threads of {@link #callBack}, so it cannot delay a renewal.
 *
 * <p>The program can still exhaust the threads of the process. A holder must be notified of a loss even then, so after
 * {@link #reserve}, no task depends on starting a thread.
 *
 * <p>A thread that serves all callers has the context class loader of the thread that built the client, for the
 * program's log handlers and TLS context. It never inherits that of the caller that happens to start it.
 */
public final class Threads {
    private static final int IDLE_SECONDS = 10;
    private static final int START_RETRY_MILLISECONDS = 250;

    private final ThreadFactory factory;
    private final ContextLoader clientLoader;
    /** Includes the threads of the client's earlier sessions, because a campaign or a listener can outlast its own. */
    private final Set<Thread> started;

    private final ThreadPoolExecutor connectors = pool("sema-connect", 0, Integer.MAX_VALUE, new SynchronousQueue<>());
    private final AtomicInteger connecting = new AtomicInteger();
    private final ThreadPoolExecutor callbacks = pool("sema-callback", 1, Integer.MAX_VALUE, new SynchronousQueue<>());
    private final AtomicInteger callingBack = new AtomicInteger();
    /** Starts the threads of callbacks. Thousands can be due at once, which would hold up the I/O thread. */
    private final ThreadPoolExecutor dispatcher = pool("sema-dispatch", 1, 1, new LinkedBlockingQueue<>());

    /** The size of {@link #started} at which its dead threads are removed. Guarded by this. */
    private int pruneAt;

    Threads() {
        this(Threads::newPlatformThread);
    }

    public Threads(ThreadFactory factory) {
        this(factory, ContextLoader.current(), ConcurrentHashMap.newKeySet());
    }

    private Threads(ThreadFactory factory, ContextLoader clientLoader, Set<Thread> started) {
        this.factory = factory;
        this.clientLoader = clientLoader;
        this.started = started;
    }

    public static Thread newPlatformThread(Runnable task) {
        return new Thread(null, task, "", 0, /* inheritThreadLocals= */ false);
    }

    /** Returns the threads for the client's next session. */
    public Threads successor() {
        return new Threads(factory, clientLoader, started);
    }

    /** Starts the threads that run until {@link #stop}. */
    void reserve() {
        dispatcher.prestartCoreThread();
        callbacks.prestartCoreThread();
    }

    /** Runs a blocking step of a connection: a name lookup, reading files, or a TLS handshake. */
    public void connect(Runnable task) {
        connecting.incrementAndGet();
        Runnable counted = decrementAfter(task, connecting);
        if (!tryExecute(connectors, counted)) {
            callBack(counted);
        }
    }

    /** Reports whether a task of {@link #connect} is unfinished. Tests wait for it before they advance the clock. */
    public boolean isConnecting() {
        return connecting.get() > 0;
    }

    /** Runs code of the program. Each task has a thread to itself, so it may block. */
    public void callBack(Runnable task) {
        callingBack.incrementAndGet();
        Runnable counted = decrementAfter(task, callingBack);
        dispatcher.execute(() -> dispatch(counted));
    }

    /** Reports whether a task of {@link #callBack} is unfinished. Tests wait for it before they rule out an effect. */
    public boolean isCallingBack() {
        return callingBack.get() > 0;
    }

    /** Returns a thread on which Netty pools its objects. */
    Thread newIoThread(Runnable task) {
        return newThread("sema-io", () -> FastThreadLocalThread.runWithFastThreadLocal(task));
    }

    Thread newThread(String name, Runnable task) {
        Thread thread = factory.newThread(task);
        thread.setName(name);
        clientLoader.assignTo(thread);
        return register(thread);
    }

    /** Returns a thread that serves only the current call, and so has the caller's context class loader. */
    public Thread newThreadForCaller(String name, Runnable task) {
        Thread thread = newThread(name, task);
        ContextLoader.current().assignTo(thread);
        return thread;
    }

    public boolean includesCurrentThread() {
        return started.contains(Thread.currentThread());
    }

    /** Makes the threads of the pools exit once they are idle. A later task still runs, on a thread of its own. */
    public void stop() {
        connectors.shutdownNow();
        dispatcher.shutdown();
        callbacks.shutdown();
    }

    /** Waits until all threads have exited, or until the timeout has passed. */
    public void join(long timeout) throws InterruptedException {
        long start = System.nanoTime();
        for (Thread thread : List.copyOf(started)) {
            NANOSECONDS.timedJoin(thread, timeout - (System.nanoTime() - start));
        }
    }

    /** Waits until a thread has started for the task, or one has become idle. */
    private void dispatch(Runnable task) {
        while (!tryExecute(callbacks, task)) {
            try {
                if (callbacks.getQueue().offer(task, START_RETRY_MILLISECONDS, MILLISECONDS)) {
                    return;
                }
            } catch (InterruptedException | OutOfMemoryError e) {
                // The task must still run. The client never interrupts this thread.
            }
        }
    }

    private static Runnable decrementAfter(Runnable task, AtomicInteger unfinished) {
        return () -> {
            try {
                task.run();
            } finally {
                unfinished.decrementAndGet();
            }
        };
    }

    /** Returns false if the task needs a new thread, and the process cannot start one. */
    private static boolean tryExecute(Executor pool, Runnable task) {
        try {
            pool.execute(task);
            return true;
        } catch (OutOfMemoryError e) {
            return false;
        }
    }

    private ThreadPoolExecutor pool(String name, int reserved, int size, BlockingQueue<Runnable> queue) {
        return new ThreadPoolExecutor(
                reserved,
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
