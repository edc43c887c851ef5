package io.github.semanode;

import java.util.ArrayList;
import java.util.List;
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

    private static final ThreadLocal<@Nullable RunningBlock> INNERMOST = new ThreadLocal<>();

    private final Hold hold;
    private final @Nullable RunningBlock enclosing = INNERMOST.get();
    private final Interrupts interrupts = enclosing == null ? new Interrupts() : enclosing.interrupts;

    // Guarded by interrupts.lock.
    private boolean interrupted;
    private boolean ended;

    private RunningBlock(Hold hold) {
        this.hold = hold;
    }

    /** Runs the block and closes the hold. */
    static <T extends @Nullable Object, E extends Exception> T run(Hold hold, NamedLock.Block<T, E> block)
            throws E, InterruptedException {
        RunningBlock running = new RunningBlock(hold);
        try (hold) {
            return running.runInterruptibly(block);
        } catch (Exception e) {
            running.throwLossIfItCaused(e);
            throw e;
        }
    }

    /** Reports whether the current thread runs in a block of the client. */
    static boolean isInside(Session session) {
        return !enclosingHolds(session).isEmpty();
    }

    /** Throws if a wait could only end after an enclosing block of this thread, which would never happen. */
    static void rejectWaitForItself(Session session, LockOptions options) {
        if (INNERMOST.get() == null) {
            return;
        }
        List<Hold> holds = enclosingHolds(session);
        for (Claim wanted : options.claims()) {
            List<Claim> together = new ArrayList<>(List.of(wanted));
            holds.stream()
                    .filter(Hold::isHeld)
                    .flatMap(hold -> hold.options().claims().stream())
                    .filter(held -> held.name().equals(wanted.name()))
                    .forEach(together::add);
            if (!Claim.fit(together)) {
                String message = "a block that holds lock " + Text.quote(wanted.name())
                        + " would wait for itself: locks are not reentrant, so pass the Hold on, or use asLock()";
                throw new InvalidRequestException(message, wanted.name());
            }
        }
    }

    private static List<Hold> enclosingHolds(Session session) {
        List<Hold> holds = new ArrayList<>();
        for (RunningBlock block = INNERMOST.get(); block != null; block = block.enclosing) {
            if (block.hold.belongsTo(session)) {
                holds.add(block.hold);
            }
        }
        return holds;
    }

    private <T extends @Nullable Object, E extends Exception> T runInterruptibly(NamedLock.Block<T, E> block)
            throws E, InterruptedException {
        INNERMOST.set(this);
        try {
            hold.onLost(loss -> interrupt());
            T result = block.call(hold);
            rejectUnfinished(result);
            return result;
        } finally {
            end();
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
            if (ended) {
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
            INNERMOST.remove();
        } else {
            INNERMOST.set(enclosing);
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
