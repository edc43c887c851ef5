package io.github.semanode;

import java.time.Duration;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;

/**
 * A reentrant view of a {@link NamedLock}, owned by the thread that has locked it. Threads of one process queue in the
 * cluster like any other clients.
 *
 * <p>A loss interrupts nothing. Detect it with {@link #hold}, or by reentering: for a lost lock, every locking method
 * throws a {@link LockLostException} and leaves the count unchanged. The last {@link #unlock} throws one too.
 */
public final class SemaLock implements Lock {
    /** Identifies the state of a view. That state exists only while the lock is held. */
    record Owner(String name, Thread thread) {}

    /** Only its owner's thread uses it. */
    static final class State {
        private final Hold hold;
        private long count = 1;

        private State(Hold hold) {
            this.hold = hold;
        }
    }

    private final Map<Owner, State> held;
    private final NamedLock lock;

    SemaLock(Map<Owner, State> held, NamedLock lock) {
        this.held = held;
        this.lock = lock;
    }

    /**
     * Returns the current thread's hold, for its token or to check it. Do not close it.
     *
     * @throws IllegalMonitorStateException if the thread has not locked this lock
     */
    public Hold hold() {
        return state().hold;
    }

    @Override
    public void lock() {
        if (!reenter()) {
            enter(lock.acquireUninterruptibly(Timeouts.NEVER));
        }
    }

    @Override
    public void lockInterruptibly() throws InterruptedException {
        lockWithin(Timeouts.NEVER);
    }

    @Override
    public boolean tryLock() {
        try {
            if (!reenter()) {
                enter(lock.acquireUninterruptibly(0));
            }
            return true;
        } catch (LockHeldException busy) {
            return false;
        }
    }

    @Override
    public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
        try {
            Duration wait = Duration.ofNanos(Math.max(0, unit.toNanos(time)));
            lockWithin(Durations.toNanos(wait));
            return true;
        } catch (LockHeldException busy) {
            return false;
        }
    }

    /**
     * Decrements the count, and releases the lock as {@link Hold#close} does when that reaches zero.
     *
     * @throws IllegalMonitorStateException if the thread has not locked this lock
     */
    @Override
    public void unlock() {
        State state = state();
        state.count--;
        if (state.count == 0) {
            held.remove(owner());
            state.hold.close();
        }
    }

    /** Throws an {@link UnsupportedOperationException}. */
    @Override
    public Condition newCondition() {
        throw new UnsupportedOperationException("Sema's locks have no conditions");
    }

    @Override
    public String toString() {
        return "SemaLock[" + lock.name() + "]";
    }

    private void lockWithin(long wait) throws InterruptedException {
        if (Thread.interrupted()) {
            throw new InterruptedException();
        }
        if (!reenter()) {
            enter(lock.acquire(wait));
        }
    }

    private void enter(Hold hold) {
        held.put(owner(), new State(hold));
    }

    private boolean reenter() {
        State state = held.get(owner());
        if (state == null) {
            return false;
        }
        if (!state.hold.options().covers(lock.options())) {
            String message = "this thread holds lock " + Text.quote(lock.name())
                    + " in a weaker mode or with other names: unlock it first, because a lock cannot be upgraded";
            throw new InvalidRequestException(message, lock.name());
        }
        state.hold.check();
        state.count++;
        return true;
    }

    private State state() {
        State state = held.get(owner());
        if (state == null) {
            throw new IllegalMonitorStateException("this thread does not hold lock " + Text.quote(lock.name()));
        }
        return state;
    }

    private Owner owner() {
        return new Owner(lock.name(), Thread.currentThread());
    }
}
