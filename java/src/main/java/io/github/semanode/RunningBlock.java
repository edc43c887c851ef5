package io.github.semanode;

import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * A block that runs under a hold on the caller's thread. It is interrupted when the work must stop, and the interrupt
 * does not outlast it.
 */
final class RunningBlock {
    /** The interrupts of the nested blocks of one thread, which has only one interrupt status for all of them. */
    private static final class Interrupts {
        final Thread thread = Thread.currentThread();
        /** Not a monitor, because an interrupt can block while it closes a channel. */
        final ReentrantLock lock = new ReentrantLock();
        /** The number of running blocks that were interrupted. */
        int pending;
        /** The thread had been interrupted by the program before the first of them. */
        boolean byProgram;
    }

    /** Set while the thread runs a block of any client. */
    private static final ThreadLocal<@Nullable Interrupts> INTERRUPTS = new ThreadLocal<>();

    private final Hold hold;
    private final @Nullable Interrupts enclosing = INTERRUPTS.get();
    private final Interrupts interrupts = enclosing == null ? new Interrupts() : enclosing;

    // Guarded by interrupts.lock.
    private boolean interrupted;
    private boolean ended;

    private RunningBlock(Hold hold) {
        this.hold = hold;
    }

    /** Runs the block and closes the hold. */
    static <T extends @Nullable Object, E extends Exception> T run(
            ThreadHolds holds, Hold hold, NamedLock.Block<T, E> block) throws E, InterruptedException {
        RunningBlock running = new RunningBlock(hold);
        try (hold) {
            return running.runInterruptibly(holds, block);
        } catch (Exception e) {
            running.throwLossIfItCaused(e);
            throw e;
        }
    }

    private <T extends @Nullable Object, E extends Exception> T runInterruptibly(
            ThreadHolds holds, NamedLock.Block<T, E> block) throws E, InterruptedException {
        ThreadHolds.Entry entry = holds.add(ThreadHolds.Scope.BLOCK, hold);
        INTERRUPTS.set(interrupts);
        try {
            hold.interruptOnStop(this::interrupt);
            T result = block.call(hold);
            rejectUnfinished(result);
            return result;
        } finally {
            end();
            holds.remove(entry);
        }
    }

    private void rejectUnfinished(@Nullable Object result) {
        if (isUnfinished(result)) {
            String message = "the block of lock " + Text.quote(hold.name())
                    + " returned an unfinished future, whose work would run without the lock: use callAsync";
            throw new InvalidRequestException(message, hold.name());
        }
    }

    @SuppressWarnings("FutureReturnValueIgnored") // the program owns the stage
    private static boolean isUnfinished(@Nullable Object result) {
        if (result instanceof CompletionStage<?> stage) { // a minimal stage is a Future whose isDone throws
            AtomicBoolean done = new AtomicBoolean();
            stage.whenComplete((value, error) -> done.set(true));
            return !done.get();
        }
        return result instanceof Future<?> future && !future.isDone();
    }

    /** Replaces the exception of a block that was interrupted, because it is usually just a form of the interrupt. */
    private void throwLossIfItCaused(Exception thrown) {
        LockLostException loss = hold.stopException();
        if (interrupted && loss != null && !(thrown instanceof LockLostException)) {
            loss.addSuppressed(thrown);
            throw loss;
        }
    }

    private void interrupt() {
        interrupts.lock.lock();
        try {
            if (ended || interrupted) {
                return;
            }
            if (interrupts.pending == 0) {
                interrupts.byProgram = interrupts.thread.isInterrupted();
            }
            interrupted = true;
            interrupts.pending++;
            interrupts.thread.interrupt();
        } finally {
            interrupts.lock.unlock();
        }
    }

    private void end() {
        if (enclosing == null) {
            INTERRUPTS.remove();
        }
        interrupts.lock.lock();
        try {
            ended = true;
            if (interrupted) {
                withdrawInterrupt();
            }
        } finally {
            interrupts.lock.unlock();
        }
    }

    private void withdrawInterrupt() {
        interrupts.pending--;
        Thread.interrupted();
        if (interrupts.pending > 0 || interrupts.byProgram) {
            Thread.currentThread().interrupt();
        }
    }
}
