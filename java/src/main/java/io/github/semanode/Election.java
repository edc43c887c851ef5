package io.github.semanode;

import static io.github.semanode.internal.runtime.Timeouts.SECOND;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.github.semanode.internal.runtime.Log;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Timeouts;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * One candidate's part in a leader election; see {@link NamedLock#campaign}. Leadership is the lease of a lock and has
 * no state of its own, so a leader is notified before the next one is elected.
 *
 * <p>The campaign continues through outages, failures of the client's I/O thread and exceptions of its task, which are
 * logged. Its terms run on one thread, so they never overlap. It ends permanently when it or its client is closed, at an
 * {@link Error} on that thread other than a stack overflow in the task, or at a failure that no retry can fix, such
 * as a missing permission.
 *
 * <p>Rejected credentials end the campaign only if it has never had a queue position or a term. The client logs a lost
 * leadership at once, but cannot stop a task that ignores its interrupt.
 */
public final class Election implements AutoCloseable {
    /** The least time between two requests, in case the task returns or the request fails at once. */
    private static final long MIN_INTERVAL = SECOND;

    private final Sema sema;
    private final NamedLock lock;
    private final NamedLock.Block<Boolean, ?> task;
    private final ElectionRole role;
    private final Consumer<@Nullable Throwable> onEnd;
    private final Thread thread;
    private final CountDownLatch ended = new CountDownLatch(1);

    // Guarded by this.
    private @Nullable Hold term;
    private boolean closed;

    /** Measures the acquire that is in progress. */
    private volatile @Nullable Stopwatch waiting;

    /** The campaign has had a queue position or a term, so a rejection of its credentials may be temporary. */
    private boolean credentialsHaveWorked;
    /** What the task has thrown in this term, unless that was its notification. Only the campaign's thread uses it. */
    private @Nullable Throwable taskFailure;
    /** Written before the latch opens. */
    private @Nullable Throwable failure;

    private Election(
            Sema sema,
            NamedLock lock,
            NamedLock.Block<Boolean, ?> task,
            ElectionRole role,
            Consumer<@Nullable Throwable> onEnd) {
        this.sema = sema;
        this.lock = lock;
        this.task = task;
        this.role = role;
        this.onEnd = onEnd;
        this.credentialsHaveWorked = role == ElectionRole.SHARD; // they have for the membership
        this.thread = sema.session().threads().newThreadForCaller("sema-election", this::run);
    }

    static Election start(Sema sema, NamedLock lock, NamedLock.Block<Boolean, ?> task) {
        return start(sema, lock, task, ElectionRole.CANDIDATE, failure -> {});
    }

    /** The last step of the campaign's thread calls {@code onEnd} with the error that has ended it, or with null. */
    static Election start(
            Sema sema,
            NamedLock lock,
            NamedLock.Block<Boolean, ?> task,
            ElectionRole role,
            Consumer<@Nullable Throwable> onEnd) {
        Election election = new Election(sema, lock, task, role, onEnd);
        sema.elections().add(election);
        election.thread.start();
        return election;
    }

    /** Reports whether this candidate holds the lock now. */
    public synchronized boolean isLeader() {
        return term != null && term.isHeld();
    }

    /**
     * Waits until the campaign has ended. Its thread is a daemon, so call this if the program has nothing else to do.
     *
     * @throws SemaException if an error ended the campaign
     */
    public void await() throws InterruptedException {
        ended.await();
        if (failure instanceof SemaException known) {
            throw known;
        }
        if (failure != null) {
            throw new SemaException(describe(failure.toString()), failure);
        }
    }

    /**
     * Leaves the election. A leader's task is interrupted, and its lock is released when the task has returned. This
     * method waits up to 20 s for that, unless the calling thread is interrupted or is that of the task.
     */
    @Override
    public void close() {
        stop();
        if (runsOnCurrentThread()) {
            return;
        }
        try {
            if (!ended.await(Timeouts.SHUTDOWN, NANOSECONDS)) {
                Log.warn(describe("the leader's task ignores its interrupt, and keeps the lock until it returns"));
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    synchronized void stop() {
        closed = true;
        if (term != null) {
            term.cancelWork();
        } else {
            thread.interrupt();
        }
    }

    boolean runsOnCurrentThread() {
        return Thread.currentThread() == thread;
    }

    /** Returns how long the current acquire has lasted, or 0 if there is none. */
    long waitTime() {
        Stopwatch current = waiting;
        return current == null ? 0 : current.elapsed();
    }

    boolean hasEnded() {
        return ended.getCount() == 0;
    }

    /** Waits until the campaign has ended, and discards any interrupt. */
    void awaitEnd() {
        while (!hasEnded()) {
            try {
                ended.await();
            } catch (InterruptedException ignored) {
                // The task may still be running.
            }
        }
    }

    private void run() {
        try {
            while (!isClosed()) {
                campaignOnce();
            }
        } catch (ClientClosedException expected) {
            // Closing the client ends the campaign.
        } catch (RuntimeException | Error e) {
            failure = e; // the heap may be too full to wrap it
            if (role == ElectionRole.CANDIDATE) { // a worker logs its own end
                Log.error(describe("the campaign has ended"), e);
            }
        } finally {
            finish();
        }
    }

    private void finish() {
        try {
            onEnd.accept(failure);
        } finally {
            ended.countDown();
            sema.elections().remove(this);
        }
    }

    private void campaignOnce() {
        long start = System.nanoTime();
        try {
            Hold hold = acquire();
            if (hold != null) {
                lead(hold);
            }
            var _ = Thread.interrupted(); // a status that the task has left would end the pause
            if (!isClosed()) {
                NANOSECONDS.sleep(MIN_INTERVAL - (System.nanoTime() - start));
            }
        } catch (InterruptedException stopped) {
            // The caller checks whether the election was closed.
        }
    }

    /** Returns null after an error that a retry may fix. */
    private @Nullable Hold acquire() throws InterruptedException {
        Handoff handoff = new Handoff();
        try {
            waiting = new Stopwatch(sema.session());
            return lock.acquire(WaitLimit.of(Timeouts.NEVER), handoff);
        } catch (ClientClosedException | InvalidRequestException | DeniedException e) {
            throw e;
        } catch (SemaException e) {
            credentialsHaveWorked |= handoff.wasQueued();
            if (e instanceof UnauthenticatedException && !credentialsHaveWorked) {
                throw e;
            }
            Log.warn(describe("retrying: " + e.getMessage()));
            return null;
        } finally {
            waiting = null;
        }
    }

    private void lead(Hold hold) throws InterruptedException {
        hold.managedBy(role.manager);
        if (!beginTerm(hold)) {
            hold.undo();
            return;
        }
        credentialsHaveWorked = true;
        try {
            RunningBlock.run(sema.threadHolds(), hold, this::runTask);
        } catch (LockLostException e) {
            if (!isClosed()) {
                logEndOfTerm(hold, e);
            }
        } finally {
            logTaskFailure();
            endTerm();
        }
    }

    /**
     * Records a failure instead of throwing it, because the block would replace a failed cleanup with the loss. A stack
     * overflow also counts as failed work: the data usually causes it, so it would end each successor too.
     */
    private Boolean runTask(Hold hold) {
        hold.logOnLoss(this::describeLoss); // a task that ignores its interrupt may never return
        try {
            return task.call(hold);
        } catch (Exception | StackOverflowError e) {
            boolean wasNotified = hold.stopException() != null;
            if (!wasNotified && e instanceof LockLostException loss) {
                throw loss; // the database has rejected the token, or another lock is lost
            }
            boolean hasStoppedCleanly = wasNotified && Notifications.isOnlyNotification(e);
            taskFailure = hasStoppedCleanly ? null : e;
            return false;
        }
    }

    /** Call it after the block, whose interrupt could close a log handler's file. */
    private void logTaskFailure() {
        if (taskFailure != null) {
            Log.warn(describe(role.taskFailed), taskFailure);
            taskFailure = null;
        }
    }

    private void logEndOfTerm(Hold hold, LockLostException cause) {
        boolean isOwnLock = cause.lockName().equals(Optional.of(hold.name()));
        if (isOwnLock) {
            hold.logOnce(cause); // only the release may have detected the loss
        } else {
            Log.warn(describe(role.otherLockLost + ": " + cause.getMessage()));
        }
    }

    private synchronized boolean beginTerm(Hold hold) {
        if (!closed) {
            term = hold;
        }
        return !closed;
    }

    private synchronized void endTerm() {
        term = null;
    }

    private synchronized boolean isClosed() {
        return closed;
    }

    private String describeLoss(LockLostException loss) {
        return describe(role.ownLockLost + ": " + loss.getMessage());
    }

    private String describe(String event) {
        return role.subject + " " + Text.quote(lock.name()) + ": " + event;
    }
}
