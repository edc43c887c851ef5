package io.github.semanode.bench;

import io.github.semanode.Hold;
import io.github.semanode.LockLostException;
import io.github.semanode.NamedLock;
import io.github.semanode.Sema;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;

/** Holds many locks and queues many virtual threads, with one client of Sema. */
final class Capacity {
    private final Sema sema;
    private final ExecutorService virtualThreads = Executors.newVirtualThreadPerTaskExecutor();
    private final List<Hold> holds = new ArrayList<>();
    private final List<Future<?>> waiters = new ArrayList<>();

    Capacity(Sema sema) {
        this.sema = sema;
    }

    /** Acquires the locks PREFIX0, PREFIX1 and so on, all at once. */
    void hold(String prefix, int count, Duration ttl) throws Exception {
        List<Callable<Hold>> acquires = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            NamedLock lock = sema.lock(prefix + i).ttl(ttl);
            acquires.add(lock::acquire);
        }
        for (Future<Hold> hold : virtualThreads.invokeAll(acquires)) {
            holds.add(hold.get());
        }
    }

    /** Starts threads that each wait for the lock once. */
    void queue(String name, int count, Duration ttl) {
        NamedLock lock = sema.lock(name).ttl(ttl);
        Guard guard = new Guard();
        for (int i = 0; i < count; i++) {
            waiters.add(virtualThreads.submit(() -> {
                lock.run(hold -> guard.visit());
                return null;
            }));
        }
    }

    /** Releases the locks, waits until every waiter has had its turn, and returns the number of lost locks as JSON. */
    String release() throws Exception {
        List<Callable<Boolean>> releases = new ArrayList<>();
        for (Hold hold : holds) {
            releases.add(() -> wasHeldUntilReleased(hold));
        }
        int lost = 0;
        for (Future<Boolean> held : virtualThreads.invokeAll(releases)) {
            if (!held.get()) {
                lost++;
            }
        }
        for (Future<?> waiter : waiters) {
            waiter.get();
        }
        return "{\"lost\": %s}".formatted(lost);
    }

    private static boolean wasHeldUntilReleased(Hold hold) {
        try {
            hold.close();
            return true;
        } catch (LockLostException e) {
            return false;
        }
    }
}
