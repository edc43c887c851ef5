package io.github.semanode;

import io.github.semanode.internal.runtime.Alarm;
import io.github.semanode.internal.runtime.Durations;
import io.github.semanode.internal.runtime.Log;
import io.github.semanode.internal.runtime.Loop;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Timeouts;
import java.time.Duration;
import java.util.Collections;
import java.util.Comparator;
import java.util.Optional;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * The lock of one run of a ShedLock job. The client enforces {@code lockAtMostFor}, because the cluster cannot extend a
 * maximum hold time. The program's threads and the loop share this object, and none of them waits in its monitor.
 */
final class JobLock {
    /**
     * The locks that have not been unlocked. One stays here after its maximum, so that a job that overruns gets its own
     * hold and never that of the next run. The references are weak, because a program may omit the unlock.
     */
    private static final Set<JobLock> RUNNING = Collections.newSetFromMap(new WeakHashMap<>());

    private final Thread thread = Thread.currentThread();
    private final Loop loop;
    private final Hold hold;
    private final String name;
    private final AtomicBoolean lossLogged = new AtomicBoolean();
    /** Confined to the loop. */
    private final Alarm alarm;

    // Guarded by this.
    private long atMostUntil;
    /** The minimum of the latest extension. The cluster enforces the original one. */
    private long atLeastUntil;

    private JobLock(Hold hold, String name) {
        this.loop = hold.session().loop();
        this.hold = hold;
        this.name = name;
        this.alarm = new Alarm(loop);
    }

    /** Takes over a hold that the current thread has just acquired. */
    static SimpleLock start(Hold hold, LockConfiguration job) {
        hold.managedBy("a ShedLock job");
        JobLock lock = new JobLock(hold, job.getName());
        synchronized (RUNNING) {
            RUNNING.add(lock);
        }
        hold.onLost(lock::stopRequested);
        return lock.limit(job.getLockAtMostFor(), Duration.ZERO);
    }

    /** Returns the latest hold that the current thread has acquired for the job and that has not been unlocked. */
    static Optional<Hold> currentHold(String name) {
        synchronized (RUNNING) {
            return RUNNING.stream()
                    .filter(lock -> lock.thread.equals(Thread.currentThread()) && lock.name.equals(name))
                    .map(lock -> lock.hold)
                    .max(Comparator.comparingLong(Hold::token));
        }
    }

    private synchronized SimpleLock limit(Duration atMost, Duration atLeast) {
        long now = loop.now();
        atMostUntil = Timeouts.deadline(now, Durations.toNanos(atMost));
        atLeastUntil = atLeast.isNegative() ? now : Timeouts.deadline(now, Durations.toNanos(atLeast));
        setAlarm(atMostUntil, this::enforceMaximum);
        return new Handle();
    }

    private synchronized void enforceMaximum() {
        if (loop.now() < atMostUntil) {
            return;
        }
        lossLogged.set(true); // the warning below replaces that of logLoss
        hold.cutOffAtMaximum();
        hold.release(loss -> {
            if (loss != null) {
                loop.warn("job " + Text.quote(name) + " has exceeded lockAtMostFor: " + loss.getMessage());
            }
        });
    }

    /** Keeps the lock of a finished job until the given time, unless it is lost or the client closes before that. */
    private void releaseAt(long time) {
        setAlarm(time, () -> hold.release(loss -> {}));
        hold.onLost(loss -> releaseNow());
    }

    private void releaseNow() {
        loop.submit(alarm::cancel);
        try {
            hold.close();
        } catch (LockLostException loss) {
            logLoss(loss);
        }
    }

    /** Does not release the lock. The job still runs, and the cluster may keep the lock for longer than its lease. */
    private void stopRequested(LockLostException reason) {
        if (hold.isLost()) {
            logLoss(reason);
        }
    }

    private void logLoss(LockLostException loss) {
        if (lossLogged.compareAndSet(false, true)) {
            Log.warn("job " + Text.quote(name) + " has lost its lock", loss);
        }
    }

    private void setAlarm(long time, Runnable task) {
        loop.submit(() -> alarm.set(time, task));
    }

    /**
     * ShedLock's view of the lock, which an extension replaces. Unlike an AbstractSimpleLock, it stays valid if the
     * extension fails, because ShedLock's executor still unlocks it then.
     */
    private final class Handle implements SimpleLock {
        // Guarded by JobLock.this.
        private boolean valid = true;

        @Override
        public void unlock() {
            long releaseTime = invalidate();
            synchronized (RUNNING) {
                RUNNING.remove(JobLock.this);
            }
            if (releaseTime > loop.now() && hold.isHeld()) {
                hold.keepForTransaction(); // the transaction may outlast the minimum
                releaseAt(releaseTime);
            } else {
                releaseNow();
            }
        }

        @Override
        public Optional<SimpleLock> extend(Duration lockAtMostFor, Duration lockAtLeastFor) {
            LockConfiguration checked = new LockConfiguration(ClockProvider.now(), name, lockAtMostFor, lockAtLeastFor);
            synchronized (JobLock.this) {
                requireValid();
                if (loop.now() >= atMostUntil || !hold.isHeld()) {
                    return Optional.empty();
                }
                valid = false;
                return Optional.of(limit(checked.getLockAtMostFor(), checked.getLockAtLeastFor()));
            }
        }

        /** Returns the earliest time for the release. */
        private long invalidate() {
            synchronized (JobLock.this) {
                requireValid();
                valid = false;
                return atLeastUntil;
            }
        }

        private void requireValid() {
            if (!valid) {
                throw new IllegalStateException("lock " + Text.quote(name) + " was already unlocked or extended");
            }
        }
    }
}
