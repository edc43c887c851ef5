package io.github.semanode.internal.runtime;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import java.util.concurrent.CountDownLatch;

/**
 * The interrupt that stops the work under one lease. It is safe for concurrent use.
 *
 * <p>Two rules apply:
 *
 * <ul>
 *   <li>The interrupt precedes every other notification of the work. Otherwise it could arrive during the cleanup.
 *   <li>Interrupting another thread closes the channel that this thread uses, which can block for as long as the
 *       channel's call does. No other notification may depend on that.
 * </ul>
 *
 * <p>The interrupt therefore has its own callback, which calls {@link #deliver}. A listener waits for it briefly in
 * {@link #awaitDelivery}, and a failed check calls {@link #deliverToCaller}.
 */
public final class Interrupt {
    /** The event that makes an interrupt due. */
    public enum Trigger {
        /** A loss or a request to stop. */
        STOP,
        /** Only a loss, which may follow a request to stop. */
        LOSS
    }

    /** How long a listener waits for the interrupt. */
    private static final long PATIENCE = Timeouts.SECOND / 4;

    private final Thread worker = Thread.currentThread();
    private final Trigger trigger;
    private final Runnable action;
    private final CountDownLatch delivered = new CountDownLatch(1);

    private volatile boolean begun;

    /** The action interrupts the thread that calls this constructor. It must be idempotent, and must not allocate. */
    public Interrupt(Trigger trigger, Runnable action) {
        this.trigger = trigger;
        this.action = action;
    }

    public Trigger trigger() {
        return trigger;
    }

    /** Interrupts the work. It can block, but works with a full heap. */
    public void deliver() {
        begun = true;
        action.run();
        delivered.countDown();
    }

    /** Interrupts the work if the caller is its thread, which then cannot be in a channel's call. */
    public void deliverToCaller() {
        if (worker.equals(Thread.currentThread())) {
            deliver();
        }
    }

    /**
     * Waits briefly for the delivery. One that has begun but not finished by then is closing a channel, and has already
     * set the thread's status. If none has begun, its callback is late, and the caller takes its place.
     */
    public void awaitDelivery() {
        try {
            boolean finished = delivered.await(PATIENCE, NANOSECONDS);
            if (!finished && !begun) {
                deliver();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}
