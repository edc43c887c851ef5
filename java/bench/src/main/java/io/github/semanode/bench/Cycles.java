package io.github.semanode.bench;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;

/** Measures platform threads that acquire and release locks in a loop. */
final class Cycles {
    private final Library library;
    private final ExecutorService pool = Executors.newCachedThreadPool();

    Cycles(Library library) {
        this.library = library;
    }

    /** Verifies that a held lock excludes another thread, and that a released one does not. */
    void checkExclusion() throws Exception {
        String name = "bench/exclusion";
        Callable<Boolean> isFree = () -> {
            Mutex rival = library.mutex(name);
            boolean acquired = rival.tryLock();
            if (acquired) {
                rival.unlock();
            }
            return acquired;
        };
        Mutex mutex = library.mutex(name);
        mutex.lock();
        if (pool.submit(isFree).get()) {
            throw new IllegalStateException("a second thread acquired a held lock");
        }
        mutex.unlock();
        if (!pool.submit(isFree).get()) {
            throw new IllegalStateException("a released lock is not free");
        }
    }

    /** Spreads the threads over the locks, and returns the result as JSON. It throws if any cycle fails. */
    String measure(int threads, int locks, Duration warmup, Duration duration) throws Exception {
        List<Guard> guards = Stream.generate(Guard::new).limit(locks).toList();
        AtomicBoolean stop = new AtomicBoolean();
        List<Future<?>> workers = new ArrayList<>();
        for (int thread = 0; thread < threads; thread++) {
            int index = thread % locks;
            Mutex mutex = library.mutex("bench/" + index);
            workers.add(pool.submit(() -> {
                loop(mutex, guards.get(index), stop);
                return null;
            }));
        }
        Thread.sleep(warmup);
        Totals start = Totals.of(guards);
        Thread.sleep(duration);
        Totals end = Totals.of(guards);
        stop.set(true);
        for (Future<?> worker : workers) {
            worker.get();
        }
        return end.jsonSince(start);
    }

    private static void loop(Mutex mutex, Guard guard, AtomicBoolean stop) throws Exception {
        while (!stop.get()) {
            mutex.lock();
            try {
                guard.visit();
            } finally {
                mutex.unlock();
            }
        }
    }

    private record Totals(long nanos, long grants, long handoffs) {
        static Totals of(List<Guard> guards) {
            long grants = guards.stream().mapToLong(Guard::grants).sum();
            long handoffs = guards.stream().mapToLong(Guard::handoffs).sum();
            return new Totals(System.nanoTime(), grants, handoffs);
        }

        String jsonSince(Totals start) {
            return "{\"nanos\": %s, \"grants\": %s, \"handoffs\": %s}"
                    .formatted(nanos - start.nanos, grants - start.grants, handoffs - start.handoffs);
        }
    }
}
