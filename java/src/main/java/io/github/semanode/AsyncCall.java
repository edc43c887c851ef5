package io.github.semanode;

import io.github.semanode.internal.runtime.ContextLoader;
import io.github.semanode.internal.runtime.Log;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Threads;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/**
 * One {@link NamedLock#callAsync}. The program can complete the future at any time, for example with a timeout, so the
 * hold never passes through it.
 */
@SuppressWarnings("FutureReturnValueIgnored") // the actions of whenComplete do not throw
final class AsyncCall<T extends @Nullable Object> implements Acquisition.Receiver {
    private final Threads threads;
    private final NamedLock.AsyncBlock<T> block;
    private final Executor executor;
    private final ContextLoader callerLoader = ContextLoader.current();
    private final CompletableFuture<T> result = new CompletableFuture<>();
    /** Set by whichever comes first: the start of the block, or the undo of its grant. */
    private final AtomicBoolean claimed = new AtomicBoolean();

    private AsyncCall(Threads threads, NamedLock.AsyncBlock<T> block, Executor executor) {
        this.threads = threads;
        this.block = block;
        this.executor = executor;
    }

    static <T extends @Nullable Object> CompletableFuture<T> start(
            Session session, LockOptions options, NamedLock.AsyncBlock<T> block, Executor executor) {
        AsyncCall<T> call = new AsyncCall<>(session.threads(), block, executor);
        Acquisition acquisition = new Acquisition(session, options, options.waitLimit(), call);
        acquisition.start();
        call.result.whenComplete((value, error) -> acquisition.cancel());
        return call.result;
    }

    @Override
    public void granted(Hold hold) {
        callBack(() -> submit(hold));
    }

    @Override
    public void failed(SemaException error) {
        callBack(() -> result.completeExceptionally(error));
    }

    /** Runs a step that calls the executor or the dependents of the result. */
    private void callBack(Runnable step) {
        threads.callBack(() -> callerLoader.run(step));
    }

    private void submit(Hold hold) {
        hold.onLost(loss -> failIfUnusable(hold));
        result.whenComplete((value, error) -> {
            undoUnlessStarted(hold);
            hold.cancelWork();
        });
        try {
            executor.execute(() -> callerLoader.runOnProgramThread(() -> run(hold)));
        } catch (RuntimeException | Error rejected) {
            failUnlessStarted(hold, rejected);
        }
    }

    private void run(Hold hold) {
        failIfUnusable(hold);
        if (!claimed.compareAndSet(false, true)) {
            return;
        }
        try {
            CompletionStage<T> stage = Objects.requireNonNull(block.call(hold), "the block returned no stage");
            stage.whenComplete((value, error) -> release(hold, value, error));
        } catch (Exception | Error e) {
            release(hold, null, e);
        }
    }

    private void release(Hold hold, @Nullable T value, @Nullable Throwable error) {
        hold.release(loss -> callBack(() -> {
            boolean logged = loss != null && hold.logIfDone(loss);
            complete(hold, value, error, logged ? null : loss);
        }));
    }

    /** Like try-with-resources, this reports the block's own exception first. */
    @SuppressWarnings("NullAway") // the value is null only if the stage's was
    private void complete(Hold hold, @Nullable T value, @Nullable Throwable error, @Nullable LockLostException loss) {
        if (error != null) {
            Throwable cause = unwrap(error);
            if (loss != null) {
                cause.addSuppressed(loss);
            }
            fail(hold, cause);
        } else if (loss != null) {
            result.completeExceptionally(loss);
        } else {
            result.complete(value);
        }
    }

    /** Passes the block's exception to the result, or logs it if the program has completed the result already. */
    private void fail(Hold hold, Throwable cause) {
        boolean isReported = result.completeExceptionally(cause);
        if (!isReported && !Notifications.isOnlyNotification(cause)) {
            Log.warn("the block of lock " + Text.quote(hold.name()) + " has failed after its cancellation", cause);
        }
    }

    private void failIfUnusable(Hold hold) {
        SemaException error = hold.startException();
        if (error != null) {
            failUnlessStarted(hold, error);
        }
    }

    private void failUnlessStarted(Hold hold, Throwable error) {
        if (undoUnlessStarted(hold)) {
            result.completeExceptionally(error);
        }
    }

    private boolean undoUnlessStarted(Hold hold) {
        boolean unused = claimed.compareAndSet(false, true);
        if (unused) {
            hold.undo();
        }
        return unused;
    }

    private static Throwable unwrap(Throwable error) {
        Throwable cause = error.getCause();
        return error instanceof CompletionException && cause != null ? cause : error;
    }
}
