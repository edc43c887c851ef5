package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.ACQUIRE;
import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.Attempt;
import io.github.semanode.internal.proto.ErrorCode;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class RetryTest extends VirtualTimeFixture {
    @Test
    void silenceStartsAnotherTryAndTheFirstResultCounts() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall slow = next(ACQUIRE);
        FakeCall retry = nextAt(ACQUIRE, 2_000);
        assertThat(retry.node()).isSameAs(second);
        assertThat(retry.key()).isEqualTo(slow.key());
        assertThat(retry.attempt().getRetry()).isTrue();
        slow.grant();
        holdOf(acquire);
        assertThat(arrived(RELEASE)).isEmpty();
    }

    @Test
    void silentConnectionGetsNoNewCalls() {
        first.freeze();
        tryAcquire(lock);
        next(ACQUIRE);
        nextAt(ACQUIRE, 2_000);
        tryAcquire(sema.lock("other"));
        assertThat(next(ACQUIRE).node()).isSameAs(second);
    }

    @Test
    void slowResponseExtendsTheTimeoutForAWhile() {
        NamedLock lasting = lock.ttl(Duration.ofHours(1));
        Background<Hold> slow = tryAcquire(lasting);
        FakeCall slowCall = next(ACQUIRE);
        jumpTo(1_000);
        slowCall.grant();
        holdOf(slow);

        Background<Hold> patient = tryAcquire(lasting);
        FakeCall patientCall = next(ACQUIRE);
        runTo(4_900);
        assertThat(arrived(ACQUIRE)).isEmpty();
        patientCall.grant();
        holdOf(patient);

        jumpTo(40_000);
        tryAcquire(lock);
        next(ACQUIRE);
        nextAt(ACQUIRE, 42_000);
    }

    @Test
    void retriesBeyondTheBudgetWaitLonger() {
        rejectAcquires(100);
        jumpTo(499);
        assertThat(arrived(ACQUIRE)).hasSize(20);
        jumpTo(1_000);
        assertThat(arrived(ACQUIRE)).hasSize(100);
    }

    @Test
    void renewalsAreExemptFromTheBudget() {
        hold(lock);
        FakeCall renewal = nextAt(TOUCH, INTERVAL);
        rejectAcquires(30);
        settle();
        renewal.fail(ErrorCode.OVERLOADED);
        jumpTo(INTERVAL + BACKOFF);
        assertThat(arrived(TOUCH)).hasSize(1);
    }

    @Test
    void acquireFailsAsUnavailableOnceItsUndoIsConfirmed() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall lost = next(ACQUIRE);
        jumpTo(10_000);
        FakeCall undo = next(RELEASE);
        assertThat(undo.key()).isEqualTo(lost.key());
        undo.release();
        assertThat(acquire.failure()).isInstanceOf(UnavailableException.class).hasMessageContaining(first.address());
    }

    @Test
    void acquireReportsAnUnknownOutcomeIfItsUndoGetsNoResponse() {
        Background<Hold> acquire = tryAcquire(lock);
        next(ACQUIRE);
        jumpTo(10_000);
        jumpTo(15_000);
        assertThat(acquire.failure()).isInstanceOf(OutcomeUnknownException.class);
    }

    @Test
    void acquireThatAProxyRejectsFailsAsUnavailableOnceItsUndoIsConfirmed() {
        Background<Hold> acquire = tryAcquire(lock);
        rejectAsProxyUntilUndo();
        next(RELEASE).release();
        assertThat(acquire.failure()).isInstanceOf(UnavailableException.class).hasMessageContaining("proxy");
    }

    @Test
    void acquireThatAProxyRejectsReportsAnUnknownOutcomeIfItsUndoGetsNoResponse() {
        Background<Hold> acquire = tryAcquire(lock);
        jumpTo(rejectAsProxyUntilUndo() + 5_000);
        assertThat(acquire.failure())
                .isInstanceOf(OutcomeUnknownException.class)
                .hasMessageContaining("proxy");
    }

    @Test
    void rejectedRetryUndoesTheEarlierTry() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall lost = next(ACQUIRE);
        nextAt(ACQUIRE, 2_000).fail(ErrorCode.LIMIT);
        assertThat(acquire.failure()).isInstanceOf(LimitReachedException.class);
        assertThat(next(RELEASE).key()).isEqualTo(lost.key());
    }

    @ParameterizedTest
    @CsvSource({
        "INVALID, io.github.semanode.InvalidRequestException",
        "DENIED, io.github.semanode.DeniedException",
        "LIMIT, io.github.semanode.LimitReachedException",
        "UPGRADING, io.github.semanode.UpgradingException"
    })
    void permanentErrorFailsTheAcquireAndClosesItsKey(ErrorCode error, Class<?> exception) {
        Background<Hold> acquire = tryAcquire(lock);
        next(ACQUIRE).fail(error);
        assertThat(acquire.failure()).isInstanceOf(exception).hasMessageContainingAll("report", "scripted " + error);

        tryAcquire(lock);
        Attempt later = next(ACQUIRE).attempt();
        assertThat(later.getLowestOpen()).isEqualTo(later.getSeq());
    }

    @Test
    void releaseContinuesInTheBackgroundAfterCloseHasReturned() {
        Hold hold = hold(lock);
        Background<Boolean> close = Background.run(hold::close);
        next(RELEASE);
        jumpTo(4_999);
        FakeCall retry = next(RELEASE);
        assertThat(close.isBlocked()).isTrue();
        jumpTo(5_000);
        close.result();
        hold.close();

        retry.fail(ErrorCode.NOT_LEADER);
        jumpTo(5_000 + BACKOFF);
        assertThat(next(RELEASE).request().getRelease().getToken()).isEqualTo(hold.token());
    }

    @Test
    void repeatedReleaseOfAFreeLockIsNoLoss() {
        Background<Boolean> close = Background.run(hold(lock)::close);
        next(RELEASE).fail(ErrorCode.OUTCOME_UNKNOWN);
        jumpTo(BACKOFF);
        next(RELEASE).fail(ErrorCode.NOT_HELD);
        close.result();
    }

    @Test
    void closeDoesNotWaitAfterTheLeaseHasEnded() {
        Hold hold = hold(lock);
        jumpTo(LEASE);
        assertThat(Background.run(hold::close).failure()).isInstanceOf(LockLostException.class);
        next(RELEASE);
    }

    /** Returns the time of the last rejection. */
    private long rejectAsProxyUntilUndo() {
        long time = 0;
        next(ACQUIRE).rejectAsProxy();
        while (arrived(RELEASE).isEmpty()) {
            time += 1_000;
            jumpTo(time);
            next(ACQUIRE).rejectAsProxy();
        }
        return time;
    }

    private void rejectAcquires(int count) {
        for (int i = 0; i < count; i++) {
            var _ = lock.waitLimit(Duration.ZERO).callAsync(hold -> completedFuture(true), Runnable::run);
        }
        next(ACQUIRE, count).forEach(call -> call.fail(ErrorCode.OVERLOADED));
    }
}
