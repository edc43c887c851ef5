package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;

/** Follows the recipe of 30285387 for work that may run without its lock, which programs have copied. */
class FormerOptionalLockRecipeTest extends VirtualTimeFixture {
    private enum Run {
        UNDER_LOCK,
        WITHOUT_LOCK
    }

    private static final long WAIT_LIMIT_MILLIS = 500;
    private static final long TIMEOUT_SECONDS = 1;

    private final AtomicBoolean claimed = new AtomicBoolean();
    private final List<Run> runs = new CopyOnWriteArrayList<>();
    private final CompletableFuture<Void> endOfWork = new CompletableFuture<>();

    @Test
    void busyLockSkipsTheWork() {
        CompletableFuture<Void> result = start(this::block, Runnable::run);
        next(WAIT).queue();
        runTo(WAIT_LIMIT_MILLIS);
        arrived(RELEASE).forEach(FakeCall::release);

        Throwable failure = finish(result);
        assertThat(runs).isEmpty();
        assertThat(failure).isInstanceOf(LockHeldException.class);
    }

    @Test
    void slowWorkRunsOnceAndKeepsItsLock() {
        CompletableFuture<Void> result = start(this::block, Runnable::run);
        next(WAIT).grant();

        assertThat(finish(result)).isInstanceOf(TimeoutException.class);
        runTo(INTERVAL);
        next(TOUCH).renew();
        assertThat(arrived(RELEASE)).isEmpty();

        endOfWork.complete(null);
        next(RELEASE).release();
        assertThat(runs).containsExactly(Run.UNDER_LOCK);
    }

    @Test
    void timeoutNotifiesSlowWork() {
        CompletableFuture<LockLostException> notification = new CompletableFuture<>();
        NamedLock.AsyncBlock<Void> listening = hold -> {
            hold.onLost(notification::complete);
            return block(hold);
        };
        CompletableFuture<Void> result = start(listening, Runnable::run);
        next(WAIT).grant();

        finish(result);
        assertThat(Background.resultOf(notification)).hasMessageContaining("canceled");
        endOfWork.complete(null);
        next(RELEASE).release();
    }

    @Test
    void outageRunsTheWorkOnceEvenIfTheLockIsGrantedLater() {
        List<FakeNode> nodes = List.of(first, second, third);
        nodes.forEach(FakeNode::freeze);
        CompletableFuture<Void> result = start(this::block, Runnable::run);
        FakeCall wait = next(WAIT);

        assertThat(finish(result)).isInstanceOf(TimeoutException.class);
        assertThat(runs).containsExactly(Run.WITHOUT_LOCK);

        FakeCall undo = next(RELEASE);
        assertThat(undo.key()).isEqualTo(wait.key());
        nodes.forEach(FakeNode::thaw);
        wait.grant();
        undo.release();
        runTo(INTERVAL);
        awaitCallbacks();
        assertThat(runs).containsExactly(Run.WITHOUT_LOCK);
        assertThat(arrived(WAIT)).isEmpty();
        assertThat(arrived(TOUCH)).isEmpty();
    }

    @Test
    void blockThatStartsAtTheTimeoutDoesNotRepeatTheWork() {
        CompletableFuture<Hold> entered = new CompletableFuture<>();
        CompletableFuture<Void> resume = new CompletableFuture<>();
        NamedLock.AsyncBlock<Void> pausedAtEntry = hold -> {
            entered.complete(hold);
            Background.resultOf(resume);
            return block(hold);
        };
        CompletableFuture<Void> result = start(pausedAtEntry, task -> Background.run(task::run));
        next(WAIT).grant();
        Background.resultOf(entered);

        assertThat(finish(result)).isInstanceOf(TimeoutException.class);
        endOfWork.complete(null);
        resume.complete(null);
        next(RELEASE).release();
        assertThat(runs).containsExactly(Run.WITHOUT_LOCK);
    }

    private CompletableFuture<Void> start(NamedLock.AsyncBlock<Void> block, Executor executor) {
        return lock.waitLimit(Duration.ofMillis(WAIT_LIMIT_MILLIS)).callAsync(block, executor);
    }

    private CompletionStage<Void> block(Hold hold) {
        if (!claimed.compareAndSet(false, true)) {
            return completedFuture(null);
        }
        runs.add(Run.UNDER_LOCK);
        return endOfWork;
    }

    /** Lets the timeout pass, runs the fallback after an outage, and returns the exception of the call. */
    private Throwable finish(CompletableFuture<Void> result) {
        runTo(SECONDS.toMillis(TIMEOUT_SECONDS));
        awaitCallbacks();
        // orTimeout counts real time, so it is called only when none of the virtual limit is left.
        Throwable failure = Background.failureOf(result.orTimeout(0, SECONDS));
        if (failure instanceof TimeoutException && claimed.compareAndSet(false, true)) {
            runs.add(Run.WITHOUT_LOCK);
        }
        return failure;
    }

    private void awaitCallbacks() {
        settle();
        Await.until("the callbacks have run", () -> !sema.session().threads().isCallingBack());
    }
}
