package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.ErrorCode;
import java.time.Duration;
import org.junit.jupiter.api.Test;

class InterruptTest extends VirtualTimeFixture {
    @Test
    void interruptedThreadSendsNoAcquire() {
        Background<Hold> acquire = Background.call(() -> {
            Thread.currentThread().interrupt();
            return lock.acquire();
        });
        assertThat(acquire.failure()).isInstanceOf(InterruptedException.class);
        assertThat(arrived(WAIT)).isEmpty();
    }

    @Test
    void grantInFlightIsUndoneByItsKeyAndNeverRenewed() {
        Background<Hold> acquire = Background.call(lock::acquire);
        FakeCall wait = next(WAIT);
        acquire.thread().interrupt();
        assertThat(acquire.failure()).isInstanceOf(InterruptedException.class);
        assertUndoes(next(RELEASE), wait);
        wait.grant();
        jumpTo(INTERVAL);
        assertThat(arrived(TOUCH)).isEmpty();
    }

    @Test
    void undoIsRetriedAfterTheInterruptedThreadHasExited() {
        Background<Hold> acquire = Background.call(lock::acquire);
        FakeCall wait = next(WAIT);
        wait.queue();
        Await.until("the thread has exited", () -> {
            acquire.thread().interrupt();
            return !acquire.thread().isAlive();
        });
        next(RELEASE).fail(ErrorCode.NOT_LEADER);
        jumpTo(BACKOFF);
        assertUndoes(next(RELEASE), wait);
    }

    @Test
    void lateGrantIsUndoneIfItsConfirmationIsInterrupted() {
        Background<Hold> acquire = Background.call(lock.ttl(Duration.ofSeconds(3))::acquire);
        FakeCall wait = next(WAIT);
        jumpTo(1_500);
        wait.grant();
        next(TOUCH);
        acquire.thread().interrupt();
        assertUndoes(next(RELEASE), wait);
        jumpTo(2_500);
        assertThat(arrived(TOUCH)).isEmpty();
    }

    @Test
    void interruptedThreadWaitsForItsReleaseAndKeepsItsStatus() {
        Hold hold = hold(lock);
        Background<Boolean> close = Background.call(() -> {
            Thread.currentThread().interrupt();
            hold.close();
            return Thread.interrupted();
        });
        FakeCall release = next(RELEASE);
        assertThat(close.isBlocked()).isTrue();
        release.release();
        assertThat(close.result()).isTrue();
    }

    private static void assertUndoes(FakeCall release, FakeCall acquire) {
        assertThat(release.key()).isEqualTo(acquire.key());
        assertThat(release.request().getRelease().getToken()).isZero();
    }
}
