package io.github.semanode;

import io.github.semanode.internal.config.Settings;
import io.github.semanode.internal.rpc.Attempts;
import io.github.semanode.internal.rpc.CallStream;
import io.github.semanode.internal.rpc.Cluster;
import io.github.semanode.internal.runtime.Alarm;
import io.github.semanode.internal.runtime.Clock;
import io.github.semanode.internal.runtime.Loop;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Threads;
import io.github.semanode.internal.runtime.Timeouts;
import io.github.semanode.internal.runtime.Watchdog;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import org.jspecify.annotations.Nullable;

/** Everything that one loop has in progress, and the order in which that ends when the client closes. */
final class Session implements Watchdog.Dependent {
    /** A release or a call by token. A holder may end its work with one, so a client that is closing waits for it. */
    interface FinalCall {
        /** Ends the call without a result. */
        void giveUp();
    }

    private enum State {
        OPEN,
        /** Acquires fail. The locks are renewed until their holders release them. */
        WAITING_FOR_HOLDERS,
        WAITING_FOR_FINAL_CALLS,
        CLOSED,
    }

    /** How long closing waits for idle threads to exit. A thread that takes longer is running code of the program. */
    private static final long THREAD_EXIT = 2 * Timeouts.SECOND;

    private static final long LEAK_WARNING_INTERVAL = 60 * Timeouts.SECOND;

    private final Clock clock;
    private final Threads threads;
    private final Watchdog watchdog;
    private final Loop loop;
    private final Cluster cluster;
    private final Attempts attempts;
    private final Alarm closeTimeout;
    private final CountDownLatch closed = new CountDownLatch(1);

    private final Set<Acquisition> acquisitions = new LinkedHashSet<>();
    private final Set<Renewer> held = new LinkedHashSet<>();
    private final Set<FinalCall> finalCalls = new LinkedHashSet<>();
    private final Set<Lookup> lookups = new LinkedHashSet<>();
    /** An index of {@link #held}. It can be incomplete, because tokens repeat if the cluster is created again. */
    private final Map<Long, Renewer> heldByToken = new HashMap<>();

    private State state = State.OPEN;
    private long nextLeakWarning;

    Session(Settings settings, Clock clock, Threads threads) {
        CallStream.loadClasses();
        this.clock = clock;
        this.threads = threads;
        this.watchdog = new Watchdog(threads);
        this.loop = new Loop(clock, threads, watchdog);
        this.cluster = new Cluster(settings, clock, loop, threads);
        this.attempts = new Attempts(clock);
        this.closeTimeout = new Alarm(loop);
        watchdog.add(this);
    }

    Threads threads() {
        return threads;
    }

    Watchdog watchdog() {
        return watchdog;
    }

    Loop loop() {
        return loop;
    }

    Cluster cluster() {
        return cluster;
    }

    Attempts attempts() {
        return attempts;
    }

    Lease newLease(String lockName, long deadline) {
        return new Lease(lockName, clock, threads::callBack, deadline);
    }

    @Nullable
    Renewer heldUnder(long token) {
        return heldByToken.get(token);
    }

    void warnOfLeak(String message) {
        if (loop.now() >= nextLeakWarning) {
            nextLeakWarning = loop.now() + LEAK_WARNING_INTERVAL;
            loop.warn(message);
        }
    }

    /** Returns false if the client is closing. */
    boolean add(Acquisition acquisition) {
        return state == State.OPEN && acquisitions.add(acquisition);
    }

    /** Returns false if the client is closing. */
    boolean add(Lookup lookup) {
        return state == State.OPEN && lookups.add(lookup);
    }

    void add(Renewer renewer) {
        watchdog.add(renewer.lease());
        held.add(renewer);
        heldByToken.put(renewer.grant().getToken(), renewer);
    }

    /** Returns false if the client can no longer send anything. */
    boolean add(FinalCall call) {
        return state != State.CLOSED && finalCalls.add(call);
    }

    void remove(Acquisition acquisition) {
        acquisitions.remove(acquisition);
    }

    void remove(Lookup lookup) {
        lookups.remove(lookup);
    }

    void remove(Renewer renewer) {
        watchdog.remove(renewer.lease());
        held.remove(renewer);
        heldByToken.remove(renewer.grant().getToken(), renewer);
        continueClosingLater();
    }

    void remove(FinalCall call) {
        finalCalls.remove(call);
        continueClosingLater();
    }

    /** Starts to close the client. It may be called on any thread, and more than once. */
    void close() {
        watchdog.markClosing();
        loop.submit(this::beginClosing);
    }

    /** Waits until the client is closed, which the loop's timers limit, and until its threads have exited. */
    void awaitClosed() throws InterruptedException {
        closed.await();
        threads.join(THREAD_EXIT);
    }

    @Override
    public void halt() {
        closed.countDown();
    }

    @Override
    public void clientFailed() {
        cluster.dialer().closeChannels(); // the leader removes the waiters of a closed connection
        loop.exit();
    }

    private void beginClosing() {
        if (state != State.OPEN) {
            return;
        }
        state = State.WAITING_FOR_HOLDERS;
        closeTimeout.set(loop.now() + Timeouts.SHUTDOWN, this::abandonHolders);
        List.copyOf(acquisitions).forEach(Acquisition::failBecauseClientCloses);
        List.copyOf(lookups).forEach(Lookup::failBecauseClientCloses);
        for (Renewer renewer : held) {
            renewer.lease().requestStop(Loss.CLOSING);
        }
        continueClosingLater();
    }

    /** Stops renewing the locks. They expire instead of being released, because their work may still be running. */
    private void abandonHolders() {
        List<Renewer> remaining = List.copyOf(held);
        if (!remaining.isEmpty()) {
            String first = Text.quote(remaining.getFirst().name());
            loop.warn("the client was closed with " + remaining.size() + " unreleased lock(s), such as " + first);
        }
        remaining.forEach(renewer -> renewer.end(Loss.ABANDONED));
    }

    private void continueClosingLater() {
        if (state != State.OPEN) {
            loop.execute(this::continueClosing);
        }
    }

    private void continueClosing() {
        if (state == State.WAITING_FOR_HOLDERS && held.isEmpty()) {
            state = State.WAITING_FOR_FINAL_CALLS;
            closeTimeout.set(loop.now() + Timeouts.CLEANUP, this::finishClosing);
        }
        if (state == State.WAITING_FOR_FINAL_CALLS && finalCalls.isEmpty()) {
            finishClosing();
        }
    }

    private void finishClosing() {
        state = State.CLOSED;
        List.copyOf(finalCalls).forEach(FinalCall::giveUp);
        cluster.closeConnections("the client was closed");
        loop.stop();
        threads.stop();
        watchdog.stop();
        closed.countDown();
    }
}
