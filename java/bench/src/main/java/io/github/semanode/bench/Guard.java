package io.github.semanode.bench;

import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import org.jspecify.annotations.Nullable;

/** The critical section of one lock. It counts the grants, and fails if two threads are inside at once. */
final class Guard {
    private final AtomicBoolean occupied = new AtomicBoolean();
    private final AtomicLong grants = new AtomicLong();
    private final AtomicLong handoffs = new AtomicLong();
    private @Nullable Thread previous;

    void visit() {
        if (!occupied.compareAndSet(false, true)) {
            throw new IllegalStateException("two threads hold the same lock");
        }
        grants.incrementAndGet();
        Thread current = Thread.currentThread();
        if (!current.equals(previous)) {
            handoffs.incrementAndGet();
            previous = current;
        }
        occupied.set(false);
    }

    long grants() {
        return grants.get();
    }

    /** Returns how many grants went to a thread other than the previous holder. */
    long handoffs() {
        return handoffs.get();
    }
}
