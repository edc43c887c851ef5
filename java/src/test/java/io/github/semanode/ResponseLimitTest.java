package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.ACQUIRE;
import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.internal.proto.Status;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Semaphore;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** {@link NamedLock#responseLimit}, and the Java row of the recipe "Work that may run without its lock". */
class ResponseLimitTest extends VirtualTimeFixture {
    private static final long LIMIT = 1_000;

    private final NamedLock limited = lock.responseLimit(Duration.ofMillis(LIMIT));

    @Test
    void rowHasTheCallsOfTheRecipe() throws IOException {
        assertThat(Manual.read("docs/guides/recipes.md")).contains(OptionalLock.ROW);
    }

    @Test
    void recipeSkipsTheWorkIfTheLockIsBusy() {
        Background<OptionalLock.Run> recipe = Background.call(() -> OptionalLock.run(lock, () -> {}));
        next(ACQUIRE).grant(info -> info.setStatus(Status.OWNED_BY_SOMEONE_ELSE));
        assertThat(recipe.result()).isEqualTo(OptionalLock.Run.SKIPPED);
    }

    @Test
    void recipeKeepsTheLockOfSlowWork() {
        Semaphore end = new Semaphore(0);
        Background<OptionalLock.Run> recipe = Background.call(() -> OptionalLock.run(lock, end::acquire));
        next(ACQUIRE).grant();
        runTo(INTERVAL);
        next(TOUCH).renew();
        assertThat(arrived(RELEASE)).isEmpty();

        end.release();
        FakeCall release = next(RELEASE);
        runTo(INTERVAL + 2 * LIMIT - 1);
        assertThat(recipe.isBlocked()).as("the release has its usual time").isTrue();
        release.release();
        assertThat(recipe.result()).isEqualTo(OptionalLock.Run.UNDER_LOCK);
    }

    @Test
    void recipeReleasesTheLockOfFailedWork() {
        IOException failure = new IOException("a failure that this test expects");
        Background<OptionalLock.Run> recipe = Background.call(() -> OptionalLock.run(lock, () -> {
            throw failure;
        }));
        next(ACQUIRE).grant();
        next(RELEASE).release();
        assertThat(recipe.failure()).isSameAs(failure);
    }

    @Test
    void recipeRunsTheWorkInAnOutageAndUndoesALateGrant() {
        connect();
        Background<OptionalLock.Run> recipe = Background.call(() -> OptionalLock.run(lock, () -> {}));
        FakeCall acquire = next(ACQUIRE);
        FakeCall undo = nextAt(RELEASE, LIMIT);
        assertThat(undo.key()).isEqualTo(acquire.key());
        jumpTo(2 * LIMIT - 1);
        assertThat(recipe.isBlocked()).isTrue();
        jumpTo(2 * LIMIT);
        assertThat(recipe.result()).isEqualTo(OptionalLock.Run.WITHOUT_LOCK);
        assertThat(arrived(ACQUIRE)).as("repeated acquires").isEmpty();

        acquire.grant();
        undo.release();
        runTo(2 * INTERVAL);
        assertThat(arrived(TOUCH)).isEmpty();
    }

    @Test
    void confirmedUndoMakesTheFailureDefinite() {
        connect();
        Background<Hold> acquire = tryAcquire(limited);
        next(ACQUIRE);
        nextAt(RELEASE, LIMIT).release();
        assertThat(acquire.failure()).isInstanceOf(UnavailableException.class);
    }

    @Test
    void nextTryAvoidsAFrozenNode() {
        connect();
        jumpTo(1); // so that the node's last response precedes the try
        first.freeze();
        Background<Hold> failed = tryAcquire(limited);
        assertThat(next(ACQUIRE).node()).isSameAs(first);
        nextAt(RELEASE, 1 + LIMIT).release();
        failed.failure();

        Background<Hold> acquire = tryAcquire(limited);
        FakeCall call = next(ACQUIRE);
        assertThat(call.node()).isNotSameAs(first);
        call.grant();
        holdOf(acquire);
    }

    @Test
    void timeUntilTheFirstResponseOfANewClientDoesNotCount() {
        Background<Hold> acquire = tryAcquire(limited);
        FakeCall call = next(ACQUIRE);
        runTo(2 * LIMIT - 1);
        call.grant();
        holdOf(acquire);
    }

    @Test
    void otherLocksKeepTheirLimit() {
        connect();
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall call = next(ACQUIRE);
        runTo(2 * LIMIT - 1);
        call.grant();
        holdOf(acquire);
    }

    @Test
    void longerWaitIsNotShortened() {
        connect();
        Background<Optional<Hold>> acquire = Background.call(() -> limited.tryAcquire(Duration.ofMillis(3 * LIMIT)));
        next(WAIT).queue();
        runTo(3 * LIMIT - 1);
        nextAt(RELEASE, 3 * LIMIT).release();
        assertThat(acquire.result()).isEmpty();
    }

    @Test
    void endlessWaitsRejectTheLimit() {
        List<ThrowingCallable> calls = List.of(
                limited::acquire,
                () -> limited.run(hold -> {}),
                () -> limited.call(hold -> true),
                () -> Background.resultOf(limited.callAsync(hold -> completedFuture(true), Runnable::run)),
                () -> limited.asLock().lock(),
                () -> limited.asLock().lockInterruptibly(),
                () -> limited.campaign(hold -> {}),
                () -> limited.spread(List.of("0"), (shard, hold) -> {}));
        for (ThrowingCallable call : calls) {
            assertThatThrownBy(call).isInstanceOf(InvalidRequestException.class).hasMessageContaining("responseLimit");
        }
        assertThatThrownBy(() -> Background.run(sema.lock("other").also(limited)::acquire))
                .isInstanceOf(InvalidRequestException.class);
    }

    @ParameterizedTest
    @ValueSource(longs = {-1, 0, 999, 10_001})
    void limitOutsideItsRangeIsRejected(long millis) {
        assertThatThrownBy(() -> tryAcquire(lock.responseLimit(Duration.ofMillis(millis))))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContaining("1 s to 10 s");
    }

    /** Gives the client its first response. */
    private void connect() {
        Background<Optional<Hold>> acquire = Background.call(lock::tryAcquire);
        next(ACQUIRE).grant(info -> info.setStatus(Status.OWNED_BY_SOMEONE_ELSE));
        assertThat(acquire.result()).isEmpty();
    }
}
