package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.internal.proto.Cutoff;
import io.github.semanode.internal.proto.CutoffReason;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.Info;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The requests of a detach, and its failures. {@link HandoverTest} uses real nodes. */
class DetachTest extends VirtualTimeFixture {
    @Test
    void endsTheHoldBeforeItRenewsForTheLastTime() {
        Hold hold = hold(lock);
        Background<Boolean> detach = Background.run(hold::detach);
        FakeCall last = next(TOUCH);
        assertThat(last.request().getTouch().getToken()).isEqualTo(hold.token());
        assertThat(hold.isHeld()).isFalse();
        assertThat(detach.isBlocked()).isTrue();

        last.renew();
        detach.result();
        assertThatThrownBy(hold::check).isInstanceOf(NotHeldException.class).hasMessageEndingWith("was detached");
        assertNeitherRenewedNorReleased(hold);
    }

    @Test
    void endsTheRetriesOfAnEarlierRenewal() {
        Hold hold = hold(lock);
        nextAt(TOUCH, INTERVAL);
        Background<Boolean> detach = Background.run(hold::detach);
        next(TOUCH).renew();
        detach.result();
        assertNeitherRenewedNorReleased(hold);
    }

    @Test
    void continuesAtTheNextNodeAfterAFailover() {
        Hold hold = hold(lock);
        Background<Boolean> detach = Background.run(hold::detach);
        assertThat(next(TOUCH).node()).isSameAs(first);
        nextAt(TOUCH, SWITCH_TIME).fail(ErrorCode.NOT_LEADER);
        jumpTo(SWITCH_TIME + 500);
        FakeCall last = next(TOUCH);
        assertThat(last.node()).isSameAs(third);
        last.renew();
        detach.result();
        assertNeitherRenewedNorReleased(hold);
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void outageFailsAfter10SecondsAndLeavesTheLockToExpire(boolean done) {
        Hold hold = hold(lock);
        if (done) {
            hold.markDone();
        }
        Background<Boolean> detach = Background.run(hold::detach);
        next(TOUCH);
        runTo(9_999);
        assertThat(detach.isBlocked()).isTrue();
        jumpTo(10_000);
        assertThat(detach.failure()).isInstanceOf(OutcomeUnknownException.class);

        next(TOUCH, arrived(TOUCH).size()); // the retries
        assertNeitherRenewedNorReleased(hold);
    }

    @Test
    void failsWithoutARequestAfterTheLeaseHasEnded() {
        Hold hold = hold(lock);
        hold.markDone();
        jumpTo(LEASE);
        assertThat(Background.run(hold::detach).failure()).isInstanceOf(LockLostException.class);
        assertNeitherRenewedNorReleased(hold);
    }

    @Test
    void failsAtTheMaximumHoldTime() {
        Hold hold = hold(lock.atMost(Duration.ofMinutes(1)));
        Background<Boolean> detach = Background.run(hold::detach);
        next(TOUCH).renew(info -> info.setCutoff(Cutoff.newBuilder().setReason(CutoffReason.CUTOFF_REASON_MAXIMUM)));
        assertThat(detach.failure())
                .isInstanceOfSatisfying(
                        LockRevokedException.class,
                        e -> assertThat(e.reason()).isEqualTo(LockRevokedException.Reason.MAXIMUM));
        assertNeitherRenewedNorReleased(hold);
    }

    @Test
    void failsIfTheTokenBelongsToAnotherGrant() {
        Hold hold = hold(lock);
        hold.markDone();
        Background<Boolean> detach = Background.run(hold::detach);
        next(TOUCH)
                .renew(info -> info.setCreatedAt(info.getCreatedAt().toBuilder().setSeconds(2_000)));
        assertThat(detach.failure()).isInstanceOf(LockLostException.class).hasMessageContaining("another grant");
        assertNeitherRenewedNorReleased(hold);
    }

    @Test
    void acceptsARenewalThatOmitsTheCreationTime() {
        Hold hold = hold(lock);
        Background<Boolean> detach = Background.run(hold::detach);
        next(TOUCH).renew(Info.Builder::clearCreatedAt);
        detach.result();
    }

    @Test
    void failsAfterACloseOrADetach() {
        Hold closed = hold(lock);
        Background<Boolean> close = Background.run(closed::close);
        next(RELEASE).release();
        close.result();
        assertThat(Background.run(closed::detach).failure())
                .isInstanceOf(NotHeldException.class)
                .hasMessageEndingWith("was released");
        assertThatThrownBy(closed::check).hasMessageEndingWith("was released");

        Hold detached = hold(lock);
        Background<Boolean> detach = Background.run(detached::detach);
        next(TOUCH).renew();
        detach.result();
        assertThat(Background.run(detached::detach).failure())
                .isInstanceOf(NotHeldException.class)
                .hasMessageEndingWith("was detached");
    }

    @Test
    void blockReportsAFailedDetachAlthoughItsWorkIsDone() {
        Background<Boolean> block = Background.run(() -> lock.run(hold -> {
            hold.markDone();
            hold.detach();
        }));
        next(WAIT).grant();
        next(TOUCH).fail(ErrorCode.NOT_HELD);
        assertThat(block.failure()).isInstanceOf(LockLostException.class);
        assertThat(arrived(RELEASE)).isEmpty();
    }

    @Test
    void closingClientWaitsForTheDetachOfItsLastHolder() {
        Hold hold = hold(lock);
        Background<Boolean> close = Background.run(sema::close);
        Await.until("the holder is notified", () -> !hold.isHeld());
        Background<Boolean> detach = Background.run(hold::detach);
        FakeCall last = next(TOUCH);
        assertThat(close.isBlocked()).isTrue();
        last.renew();
        detach.result();
        close.result();
    }

    private void assertNeitherRenewedNorReleased(Hold hold) {
        Background.run(hold::close).result();
        jumpTo(LEASE + INTERVAL);
        runTo(LEASE + INTERVAL + SWITCH_TIME); // a retry may first wait for its backoff
        assertThat(arrived(TOUCH)).isEmpty();
        assertThat(arrived(RELEASE)).isEmpty();
    }
}
