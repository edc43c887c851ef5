package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.ACQUIRE;
import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.protobuf.ByteString;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class ClockTest extends VirtualTimeFixture {
    private static final long HOUR = 3_600_000;

    @Test
    void suspensionCountsTowardTheLease() {
        Hold hold = hold(lock);
        clock.suspend(6_000);
        assertHeldUntil(hold, LEASE - 6_000);
    }

    @Test
    void listenerIsNotifiedSoonAfterASuspension() {
        CompletableFuture<LockLostException> loss = new CompletableFuture<>();
        hold(lock.ttl(Duration.ofHours(1))).onLost(loss::complete);
        jumpTo(2_000); // no timer is left but that of the renewal
        clock.suspend(HOUR);
        Background.resultOf(loss);
    }

    @ParameterizedTest
    @ValueSource(longs = {HOUR, -HOUR})
    void settingTheWallClockDoesNotChangeTheLease(long step) {
        Hold hold = hold(lock);
        clock.stepWallClock(step);
        assertHeldUntil(hold, LEASE);
    }

    @Test
    void withoutAnUptimeEveryGainOfTheWallClockCounts() {
        Hold hold = hold(lock);
        clock.hideUptime();
        clock.stepWallClock(-HOUR);
        hold.check();
        clock.stepWallClock(6_000);
        assertHeldUntil(hold, LEASE - 6_000);
    }

    @Test
    void restoreOnAMachineWithLessUptimeDoesNotExtendTheLease() {
        Hold hold = hold(lock);
        clock.restore(LEASE, -HOUR);
        assertThat(hold.isHeld()).isFalse();
    }

    @Test
    void clientIdChangesAfterASuspension() {
        ByteString before = clientId();
        assertThat(clientId()).isEqualTo(before);
        clock.suspend(5_000);
        assertThat(clientId()).isNotEqualTo(before);
    }

    @Test
    void clientIdChangesAfterARestoreThatOnlyTheWallClockShows() {
        ByteString before = clientId();
        jumpTo(500);
        clock.stepWallClock(HOUR);
        assertThat(clientId()).isNotEqualTo(before);
    }

    @Test
    void waiterNeitherRepeatsNorUndoesItsKeyAfterASuspension() {
        assertReplaced(suspendWhileQueued());
    }

    @Test
    void grantWhoseKeyPredatesASuspensionIsNeitherUsedNorUndone() {
        FakeCall wait = suspendWhileQueued();
        wait.grant();
        assertReplaced(wait);
    }

    private FakeCall suspendWhileQueued() {
        Background.call(lock::acquire);
        FakeCall wait = next(WAIT);
        wait.queue();
        settle();
        clock.suspend(1_500);
        return wait;
    }

    private void assertReplaced(FakeCall wait) {
        Await.until(
                "the client has closed the connection", () -> !wait.exchange().isOpen());
        jumpTo(BACKOFF);
        assertThat(next(WAIT).attempt().getClient()).isNotEqualTo(wait.attempt().getClient());
        assertThat(arrived(RELEASE)).isEmpty();
    }

    private ByteString clientId() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall call = next(ACQUIRE);
        call.grant();
        holdOf(acquire);
        return call.attempt().getClient();
    }
}
