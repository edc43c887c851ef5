package io.github.semanode.internal.runtime;

import static io.github.semanode.internal.runtime.Timeouts.NEVER;
import static io.github.semanode.internal.runtime.Timeouts.SECOND;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.grpc.netty.shaded.io.netty.channel.EventLoop;
import io.grpc.netty.shaded.io.netty.channel.SingleThreadIoEventLoop;
import io.grpc.netty.shaded.io.netty.channel.nio.NioIoHandler;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.TreeSet;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ThreadFactory;
import org.jspecify.annotations.Nullable;

/**
 * The thread that does a client's I/O and owns its state. It is also Netty's event loop, so a call needs only two
 * thread switches. Only {@link #submit}, {@link #execute}, {@link #exit} and {@link #now} may be called on other
 * threads.
 *
 * <p>An Error can strike between any two steps of a task, and leave a lease without its timer. The loop then runs no
 * further task, and the {@link Watchdog} fails the session.
 */
public final class Loop implements Executor {
    /** A task that runs at a time of the {@link Clock}. */
    final class Timer implements Comparable<Timer> {
        private final long time;
        private final long order = timersCreated++;
        private final Runnable task;

        private Timer(long time, Runnable task) {
            this.time = time;
            this.task = task;
        }

        void cancel() {
            timers.remove(this);
        }

        @Override
        public int compareTo(Timer other) {
            return time == other.time ? Long.compare(order, other.order) : Long.compare(time, other.time);
        }
    }

    /** After this many tasks of one kind, the others and the sockets get a turn. No flood can then delay renewals. */
    private static final int TASKS_PER_TURN = 256;
    /** Netty's timers ignore a suspension of the machine, so the loop reads the clock at least this often. */
    private static final long MAX_SLEEP = SECOND;

    private final Clock clock;
    private final Threads threads;
    private final Watchdog watchdog;
    private final EventLoop eventLoop;

    private final TreeSet<Timer> timers = new TreeSet<>();
    private long timersCreated;
    private @Nullable Future<?> alarm;
    private long alarmTime = NEVER;

    private volatile boolean started;

    // Guarded by inbox.
    private final Queue<Runnable> inbox = new ArrayDeque<>();
    private boolean inboxScheduled;
    private boolean stopped;

    public Loop(Clock clock, Threads threads, Watchdog watchdog) {
        this.clock = clock;
        this.threads = threads;
        this.watchdog = watchdog;
        ThreadFactory factory = this::newThread;
        // A group of loops would start a thread that is not a daemon when it shuts down.
        this.eventLoop = new SingleThreadIoEventLoop(null, factory, NioIoHandler.newFactory()) {
            @Override
            protected void run() {
                while (!tryRun()) {
                    watchdog.pauseForMemory();
                }
                ioHandler().prepareToDestroy(); // Netty leaves the sockets open if the shutdown begins during a task
            }

            // Returns false if the heap is full. The thread must stay, because closing the sockets needs memory.
            private boolean tryRun() {
                try {
                    super.run();
                } catch (OutOfMemoryError e) {
                    watchdog.fail(e);
                    return false;
                } catch (RuntimeException | Error e) {
                    watchdog.fail(e);
                }
                return true;
            }
        };
    }

    public EventLoop eventLoop() {
        return eventLoop;
    }

    public long now() {
        return clock.now();
    }

    /** Queues a task of a caller, which will run unless the loop fails. It returns false if the loop has stopped. */
    public boolean submit(Runnable task) {
        if (!started) {
            start();
        }
        try {
            return enqueue(task);
        } catch (Error e) {
            watchdog.fail(e); // the inbox may have lost its tasks, or may never be read again
            throw e;
        }
    }

    /** Runs a task after those that are ready, unless the loop has stopped. */
    @Override
    public void execute(Runnable task) {
        try {
            eventLoop.execute(() -> run(task));
        } catch (RejectedExecutionException e) {
            if (!eventLoop.isShuttingDown()) {
                throw e;
            }
        }
    }

    /** Logs on another thread, because a log handler is code of the program and may block. */
    public void warn(String message) {
        threads.callBack(() -> Log.warn(message));
    }

    public Timer after(long delay, Runnable task) {
        return at(Timeouts.deadline(now(), delay), task);
    }

    public Timer at(long time, Runnable task) {
        Timer timer = new Timer(time, task);
        timers.add(timer);
        setAlarm(time);
        return timer;
    }

    /** Runs the timers that are due. Tests call it after they have advanced the clock. */
    public void runTimers() {
        long now = now();
        for (int i = 0; i < TASKS_PER_TURN && nextTime() <= now; i++) {
            Timer timer = timers.first();
            timer.cancel();
            run(timer.task);
        }
        setAlarm(nextTime());
    }

    /** Runs the tasks that were submitted, rejects further ones, and makes the thread exit. */
    public void stop() {
        synchronized (inbox) {
            stopped = true;
        }
        for (Runnable task = nextInInbox(); task != null; task = nextInInbox()) {
            run(task);
        }
        timers.clear();
        exit();
    }

    /** Closes the sockets and makes the thread exit. */
    @SuppressWarnings("FutureReturnValueIgnored") // Threads waits for the exit
    public void exit() {
        eventLoop.shutdownGracefully(0, SECOND, NANOSECONDS);
    }

    /** Fails the session after an Error in a callback of gRPC, which would only close the stream. */
    public void fail(Error error) {
        watchdog.fail(error);
    }

    private Thread newThread(Runnable netty) {
        Throwable exited = new IllegalStateException("the event loop has exited"); // the heap may be full by then
        return threads.newIoThread(() -> {
            try {
                netty.run();
            } finally {
                watchdog.fail(exited);
            }
        });
    }

    private boolean enqueue(Runnable task) {
        synchronized (inbox) {
            if (stopped || watchdog.hasFailed()) {
                return false;
            }
            inbox.add(task);
            if (inboxScheduled) {
                return true;
            }
            inboxScheduled = true;
        }
        execute(this::runInbox);
        return true;
    }

    /** Starts the threads. If that fails, the caller gets the error before its task is queued, and can try again. */
    private synchronized void start() {
        if (started) {
            return;
        }
        threads.reserve();
        watchdog.start();
        eventLoop.execute(() -> {});
        started = true;
    }

    private long nextTime() {
        return timers.isEmpty() ? NEVER : timers.first().time;
    }

    private void setAlarm(long time) {
        if (time >= alarmTime || eventLoop.isShuttingDown()) {
            return;
        }
        if (alarm != null) {
            alarm.cancel(false);
        }
        long now = now();
        alarmTime = Math.min(time, now + MAX_SLEEP);
        alarm = eventLoop.schedule(() -> run(this::ring), alarmTime - now, NANOSECONDS);
    }

    private void ring() {
        alarm = null;
        alarmTime = NEVER;
        runTimers();
    }

    @SuppressWarnings("FutureReturnValueIgnored") // the task handles its exceptions
    private void runInbox() {
        for (int i = 0; i < TASKS_PER_TURN; i++) {
            Runnable task = nextInInbox();
            if (task == null) {
                return;
            }
            run(task);
        }
        // Unlike execute, this polls the sockets first.
        eventLoop.schedule(() -> run(this::runInbox), 0, NANOSECONDS);
    }

    private @Nullable Runnable nextInInbox() {
        synchronized (inbox) {
            Runnable task = inbox.poll();
            inboxScheduled = task != null;
            return task;
        }
    }

    private void run(Runnable task) {
        if (watchdog.hasFailed()) {
            return;
        }
        try {
            runAndLog(task);
        } catch (Error e) {
            watchdog.fail(e);
        }
    }

    private void runAndLog(Runnable task) {
        try {
            task.run();
        } catch (RuntimeException e) {
            threads.callBack(() -> Log.error("internal error in Sema's client", e)); // the loop must continue
        }
    }
}
