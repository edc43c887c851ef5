package io.github.semanode.bench;

import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import org.apache.curator.framework.recipes.locks.InterProcessLock;

/** A distributed lock that belongs to the thread that acquired it. */
interface Mutex {
    /** Waits for the lock. */
    void lock() throws Exception;

    /** Acquires the lock if it is free. */
    boolean tryLock() throws Exception;

    void unlock() throws Exception;

    static Mutex of(Lock lock) {
        return new Mutex() {
            @Override
            public void lock() {
                lock.lock();
            }

            @Override
            public boolean tryLock() {
                return lock.tryLock();
            }

            @Override
            public void unlock() {
                lock.unlock();
            }
        };
    }

    static Mutex of(InterProcessLock lock) {
        return new Mutex() {
            @Override
            public void lock() throws Exception {
                lock.acquire();
            }

            @Override
            public boolean tryLock() throws Exception {
                return lock.acquire(0, TimeUnit.SECONDS);
            }

            @Override
            public void unlock() throws Exception {
                lock.release();
            }
        };
    }
}
