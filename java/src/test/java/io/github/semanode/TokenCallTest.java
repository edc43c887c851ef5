package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.ErrorCode;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class TokenCallTest extends VirtualTimeFixture {
    @ParameterizedTest
    @CsvSource({"OUTCOME_UNKNOWN, true", "NOT_LEADER, false"})
    void repeatedReleaseSucceedsOnlyIfAnEarlierTryMayHaveApplied(ErrorCode firstError, boolean released) {
        Background<Boolean> release = release();
        next(RELEASE).fail(firstError);
        jumpTo(500);
        next(RELEASE).fail(ErrorCode.NOT_HELD);
        assertThat(release.result()).isEqualTo(released);
    }

    @Test
    void releaseWithoutAResponseHasAnUnknownOutcome() {
        Background<Boolean> release = release();
        next(RELEASE);
        jumpTo(10_000);
        assertThat(release.failure()).isInstanceOf(OutcomeUnknownException.class);
    }

    @Test
    void releaseThatNoNodeHasExecutedIsUnavailable() {
        Background<Boolean> release = release();
        next(RELEASE).fail(ErrorCode.NOT_LEADER);
        jumpTo(10_000);
        assertThat(release.failure()).isExactlyInstanceOf(UnavailableException.class);
    }

    @Test
    void renewalRejectsAResponseForAnotherToken() {
        Background<LockState.Holder> touch = touch();
        next(TOUCH).renew(info -> info.setToken(8));
        jumpTo(500);
        next(TOUCH).renew();
        assertThat(touch.result().token()).isEqualTo(7);
    }

    @Test
    void tokenMustBePositive() {
        for (long token : List.of(0L, -1L)) {
            assertThat(Background.call(() -> sema.touchToken("report", token)).failure())
                    .isInstanceOf(InvalidRequestException.class);
            assertThat(Background.call(() -> sema.releaseToken("report", token)).failure())
                    .isInstanceOf(InvalidRequestException.class);
        }
    }

    @Test
    void closingClientWaitsUpTo5SecondsForACall() {
        Background<Boolean> release = release();
        next(RELEASE);
        sema.session().close();
        jumpTo(4_999);
        assertThat(release.isBlocked()).isTrue();
        jumpTo(5_000);
        assertThat(release.failure()).isInstanceOf(ClientClosedException.class);
        assertThat(touch().failure()).isInstanceOf(ClientClosedException.class);
    }

    @Test
    void failureOfTheClientEndsACall() {
        Background<LockState.Holder> touch = touch();
        next(TOUCH);
        LoopFault.SUBMITTED_TASK.inject(sema);
        assertThat(touch.failure()).hasCauseInstanceOf(OutOfMemoryError.class);
    }

    private Background<LockState.Holder> touch() {
        return Background.call(() -> sema.touchToken("report", 7));
    }

    private Background<Boolean> release() {
        return Background.call(() -> sema.releaseToken("report", 7));
    }
}
