package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.REQUEST_NOT_SET;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.ErrorCode;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

class WaiterTest extends VirtualTimeFixture {
    private static final long SILENCE = 2_900;

    @Test
    void waiterLeavesAFrozenNodeWithTheSameKey() {
        Background<Hold> acquire = Background.call(lock::acquire);
        FakeCall wait = queued();
        runTo(5_000);
        first.freeze();
        runTo(7_000);
        FakeCall moved = nextAt(WAIT, 5_000 + SILENCE);
        assertThat(moved.node()).isSameAs(second);
        assertThat(moved.key()).isEqualTo(wait.key());
        assertThat(moved.attempt().getRetry()).isTrue();

        wait.fail(ErrorCode.OUTCOME_UNKNOWN); // the repeat has replaced it at the leader
        runTo(9_000);
        assertThat(arrived(WAIT)).isEmpty();
        moved.grant();
        holdOf(acquire);
        assertThat(arrived(RELEASE)).isEmpty();
    }

    @Test
    void signOfLifeCountsFromWhenItsProbeWasSent() {
        first.freeze();
        Background.call(lock::acquire);
        queued();
        FakeCall probe = nextAt(REQUEST_NOT_SET, 1_000);
        runTo(2_800);
        probe.fail(ErrorCode.INVALID);
        nextAt(WAIT, 1_000 + SILENCE);
    }

    @Test
    void waiterStaysLongerOnceAllNodesWereSlow() {
        leaveThreeSlowNodes();
        runTo(16_500);
        nextAt(WAIT, 3 * SILENCE + 8_000);
    }

    @Test
    void waiterLeavesPromptlyAgainAfterItsNodeHasBeenFast() {
        FakeNode node = leaveThreeSlowNodes();
        node.thaw();
        runTo(13_000);
        node.freeze();
        runTo(15_500);
        nextAt(WAIT, 13_000 + SILENCE);
    }

    @Test
    void longWaitBehindALockOfTheSameClientLogsAWarning() {
        NamedLock leaked = sema.lock("leaked").ttl(Duration.ofSeconds(3));
        try (Warnings warnings = new Warnings("\"leaked\"")) {
            Hold hold = hold(leaked);
            Background.call(leaked::acquire);
            next(WAIT).queueBehind(hold.token());
            for (long time = 1_000; time <= 9_000; time += 1_000) {
                jumpTo(time);
                next(TOUCH).renew();
            }
            assertThat(warnings.await()).singleElement().asString().contains("of the same client");
        }
    }

    @ParameterizedTest
    @EnumSource(names = {"OUTCOME_UNKNOWN", "NOT_LEADER", "CLOSED", "DENIED"})
    void queuedWaiterKeepsItsKeyAfterAnError(ErrorCode error) {
        Background.call(lock::acquire);
        FakeCall wait = queued();
        wait.fail(error);
        jumpTo(BACKOFF);
        FakeCall moved = next(WAIT);
        assertThat(moved.node()).isSameAs(second);
        assertThat(moved.key()).isEqualTo(wait.key());
        assertThat(moved.attempt().getRetry()).isTrue();
    }

    @Test
    void timeoutReturnsOnlyAfterTheWaiterHasLeftTheQueue() {
        Background<Optional<Hold>> acquire = Background.call(() -> lock.tryAcquire(Duration.ofSeconds(1)));
        FakeCall wait = queued();
        FakeCall undo = nextAt(RELEASE, 1_000);
        assertThat(undo.key()).isEqualTo(wait.key());
        assertThat(acquire.isBlocked()).isTrue();
        undo.release();
        assertThat(acquire.result()).isEmpty();
    }

    @Test
    void shortestWaitStillGetsOneResponse() {
        Background<Hold> acquire = Background.call(lock.waitLimit(Duration.ofNanos(1))::acquire);
        FakeCall wait = next(WAIT);
        runTo(2_000);
        wait.grant();
        assertThat(holdOf(acquire).isHeld()).isTrue();
    }

    @Test
    void keysStayWithinTheWindowOfTheirClientId() {
        int waiters = 2_100;
        for (int i = 0; i < waiters; i++) {
            var _ = lock.callAsync(hold -> completedFuture(true), Runnable::run);
        }
        List<FakeCall> waits = next(WAIT, waiters);
        assertThat(waits.stream().map(FakeCall::key).distinct().count()).isEqualTo(waiters);
        List<List<Object>> firstKeys = waits.stream()
                .filter(wait -> wait.attempt().getSeq() == wait.attempt().getLowestOpen())
                .map(FakeCall::key)
                .toList();
        assertThat(firstKeys).hasSize(3);
        assertThat(waits)
                .map(FakeCall::attempt)
                .allMatch(attempt -> attempt.getSeq() - attempt.getLowestOpen() < 1_024)
                .allMatch(attempt -> firstKeys.contains(List.of(attempt.getClient(), attempt.getLowestOpen())));
    }

    /** Returns the node that has the waiter's fourth try. */
    private FakeNode leaveThreeSlowNodes() {
        List.of(first, second, third).forEach(FakeNode::freeze);
        Background.call(lock::acquire);
        queued();
        nextAt(WAIT, SILENCE);
        nextAt(WAIT, 2 * SILENCE);
        return nextAt(WAIT, 3 * SILENCE).node();
    }

    private FakeCall queued() {
        FakeCall wait = next(WAIT);
        wait.queue();
        return wait;
    }
}
