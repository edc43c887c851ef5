package io.github.semanode.internal.runtime;

import java.util.Objects;
import org.jspecify.annotations.Nullable;

/**
 * The period in which the client may interrupt a thread on behalf of one hold. The interrupt does not outlast it.
 *
 * <p>The scopes of a thread can end in any order. Only {@link #interrupt} may be called on another thread.
 */
public final class InterruptScope {
    /** The state that the scopes of one thread share, because it has only one interrupt status for all of them. */
    private static final class Interrupts {
        final Thread thread = Thread.currentThread();
        /** The number of open scopes. Only the thread itself uses it. */
        int open;
        /** The number of open scopes that were interrupted. */
        int pending;
        /** The thread had been interrupted by the program before the first of them. */
        boolean byProgram;
    }

    /** Set while the thread has an open scope of any client. */
    private static final ThreadLocal<@Nullable Interrupts> INTERRUPTS = new ThreadLocal<>();

    private final Interrupts interrupts = Objects.requireNonNullElseGet(INTERRUPTS.get(), Interrupts::new);

    // Guarded by the monitor of interrupts.
    private boolean interrupted;
    private boolean ended;

    /** Opens the scope. Call it before the thread creates another one. */
    public void begin() {
        INTERRUPTS.set(interrupts);
        interrupts.open++;
    }

    /** Interrupts the thread at most once, and never after {@link #end}. */
    public void interrupt() {
        synchronized (interrupts) {
            if (ended || interrupted) {
                return;
            }
            if (interrupts.pending == 0) {
                interrupts.byProgram = interrupts.thread.isInterrupted();
            }
            interrupted = true;
            interrupts.pending++;
            interrupts.thread.interrupt();
        }
    }

    /** Ends the scope and clears its interrupt, unless the thread has another reason to stop. Call it once. */
    public void end() {
        interrupts.open--;
        if (interrupts.open == 0) {
            INTERRUPTS.remove();
        }
        synchronized (interrupts) {
            ended = true;
            if (interrupted) {
                withdrawInterrupt();
            }
        }
    }

    /** Reports whether the scope interrupted its thread. Call it after {@link #end}. */
    public boolean wasInterrupted() {
        return interrupted;
    }

    private void withdrawInterrupt() {
        interrupts.pending--;
        Thread.interrupted();
        if (interrupts.pending > 0 || interrupts.byProgram) {
            Thread.currentThread().interrupt();
        }
    }
}
