package io.github.semanode;

import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;

/**
 * Provides the locks of ShedLock's jobs. It needs {@code shedlock-core} on the class path.
 *
 * <p>The client renews a job's lock, so a crash blocks the job for one TTL instead of {@code lockAtMostFor}. Once that
 * time has passed, the client notifies the job's {@linkplain #currentHold hold} and releases the lock, even if the job
 * still runs. Nothing interrupts a job.
 *
 * <p>{@code lockAtLeastFor} becomes the {@linkplain NamedLock#atLeast minimum hold time}, which survives a crash. The
 * cluster cannot extend that time, so the minimum of an extension applies only while the client is open.
 */
public final class SemaLockProvider implements ExtensibleLockProvider {
    private static final Duration DEFAULT_TTL = Duration.ofSeconds(30);
    private static final Duration MAX_AT_LEAST = Duration.ofDays(7);

    private final Sema sema;
    private final String prefix;
    private final Duration ttl;

    /** Creates a provider with a TTL of 30 s. A lock's name is the prefix followed by ShedLock's name. */
    public SemaLockProvider(Sema sema, String prefix) {
        this(sema, prefix, DEFAULT_TTL);
    }

    /** Creates a provider whose locks have the given {@linkplain NamedLock#ttl TTL}. */
    public SemaLockProvider(Sema sema, String prefix, Duration ttl) {
        this.sema = Objects.requireNonNull(sema, "sema");
        this.prefix = Objects.requireNonNull(prefix, "prefix");
        this.ttl = Objects.requireNonNull(ttl, "ttl");
        namedLock("x"); // rejects an invalid prefix or TTL at startup, and not when the first job is due
    }

    /**
     * Returns the hold of a job that runs on this thread, for its token or to check it. Do not close it.
     *
     * @param name the lock's name in ShedLock, without the prefix
     * @throws IllegalStateException if this thread has not acquired that lock, or if it was unlocked
     */
    public static Hold currentHold(String name) {
        Objects.requireNonNull(name, "name");
        return JobLock.currentHold(name)
                .orElseThrow(() -> new IllegalStateException("this thread runs no job with lock " + Text.quote(name)
                        + ": call currentHold on the job's thread, with ShedLock's name and without the prefix"));
    }

    /**
     * Acquires a job's lock without waiting. The result is empty only if the lock is busy. Any thread may unlock it,
     * and a loss is then logged instead of thrown, because it would hide the job's own exception.
     *
     * @throws LockException if no node completes the request within 10 s, if the cluster rejects it, or if the thread
     *     is interrupted
     * @throws InvalidRequestException if the name is invalid, or if {@code lockAtLeastFor} exceeds 7 days
     */
    @Override
    public Optional<SimpleLock> lock(LockConfiguration job) {
        NamedLock lock = namedLock(job.getName()).atLeast(minimumHoldTime(job));
        return tryAcquire(lock).map(hold -> JobLock.start(sema.session().loop(), hold, job));
    }

    private NamedLock namedLock(String name) {
        return sema.lock(prefix + name).ttl(ttl);
    }

    private Duration minimumHoldTime(LockConfiguration job) {
        Duration minimum = job.getLockAtLeastFor();
        if (minimum.isNegative() || minimum.compareTo(MAX_AT_LEAST) > 0) {
            String message = "lockAtLeastFor of " + Text.quote(job.getName()) + " must be 0 to 7 days, not " + minimum;
            throw new InvalidRequestException(message, prefix + job.getName());
        }
        return minimum;
    }

    private static Optional<Hold> tryAcquire(NamedLock lock) {
        try {
            return lock.tryAcquire();
        } catch (SemaException e) {
            throw new LockException(e.toString(), e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new LockException("cannot acquire lock " + Text.quote(lock.name()) + ": interrupted", e);
        }
    }
}
