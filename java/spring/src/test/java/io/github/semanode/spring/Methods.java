package io.github.semanode.spring;

import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;

/** Locked methods that run the work of a test. */
class Methods {
    /** Work that can throw a checked exception, which the methods wrap. */
    interface Action extends Runnable {
        void execute() throws Exception;

        @Override
        default void run() {
            try {
                execute();
            } catch (RuntimeException e) {
                throw e;
            } catch (Exception e) {
                throw new IllegalStateException(e);
            }
        }
    }

    @Locked("account/#{#id}")
    public void around(long id, Action work) {
        work.run();
    }

    @Locked("account/#{#id}")
    @Transactional
    public void inTransaction(long id, Action work) {
        work.run();
    }

    @Locked("account/#{#id}")
    @Transactional(propagation = Propagation.REQUIRES_NEW)
    public void inNewTransaction(long id, Action work) {
        work.run();
    }

    @Locked("account/#{#id}")
    @Transactional(readOnly = true)
    public void reading(long id, Action work) {
        work.run();
    }

    @Locked({"account/#{#from}", "account/#{#to}"})
    @Transactional
    public void transfer(long from, long to, Action work) {
        work.run();
    }

    @Locked(value = "account/#{#id}", atMost = "20s")
    public void brief(long id, Action work) {
        work.run();
    }

    @Locked(value = "account/#{#id}", ttl = "2s", atMost = "1s")
    public void expiring(long id, Action work) {
        work.run();
    }

    @Locked(value = "account/#{#id}", fence = false)
    public void unfenced(long id, Action work) {
        work.run();
    }

    @Locked(value = "provider", fence = false, ttl = "3s", atMost = "3s")
    public void charge(Action work) {
        work.run();
    }
}
