package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.ACQUIRE;
import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.REQUEST_NOT_SET;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.ErrorCode;
import java.time.Duration;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;

class RenewalTest extends VirtualTimeFixture {
    @Test
    void renewalStartsAThirdOfTheTtlAfterThePreviousOneWasSent() {
        hold(lock);
        FakeCall renewal = nextAt(TOUCH, INTERVAL);
        jumpTo(INTERVAL + 1_500);
        renewal.renew();
        nextAt(TOUCH, 2 * INTERVAL);
    }

    @Test
    void renewalStartsOnScheduleAlthoughThePreviousOneHasNoResponse() {
        Hold hold = hold(lock);
        nextAt(TOUCH, INTERVAL);
        jumpTo(2 * INTERVAL - 1);
        next(TOUCH); // the retry of the first renewal, whose next one is due only after the switch time
        jumpTo(2 * INTERVAL);
        next(TOUCH).renew();
        assertHeldUntil(hold, 2 * INTERVAL + LEASE);
    }

    @ParameterizedTest
    @CsvSource({"900, 100", "15000, 1000", "90000, 2000"})
    void renewalAlsoTriesTheNextNodeAfterTheSwitchTime(long ttl, long switchTime) {
        hold(lock.ttl(Duration.ofMillis(ttl)));
        assertThat(nextAt(TOUCH, ttl / 3).node()).isSameAs(first);
        assertThat(nextAt(TOUCH, ttl / 3 + switchTime).node()).isSameAs(second);
    }

    @Test
    void firstTryStaysOpenAfterTheSwitch() {
        Hold hold = hold(lock);
        FakeCall slow = nextAt(TOUCH, INTERVAL);
        nextAt(TOUCH, INTERVAL + SWITCH_TIME);
        slow.renew();
        assertHeldUntil(hold, INTERVAL + LEASE);
    }

    @Test
    void slowResponsesDoNotExtendTheSwitchTime() {
        hold(lock);
        jumpTo(8_000);
        Background<Hold> other = tryAcquire(sema.lock("other"));
        FakeCall slow = next(ACQUIRE);
        jumpTo(9_900);
        slow.grant();
        holdOf(other);
        nextAt(TOUCH, INTERVAL);
        nextAt(TOUCH, INTERVAL + SWITCH_TIME);
    }

    @ParameterizedTest
    @EnumSource(names = {"NOT_LEADER", "OUTCOME_UNKNOWN", "DENIED", "UNAUTHENTICATED"})
    void failedRenewalIsRepeatedAtTheNextNode(ErrorCode error) {
        Hold hold = hold(lock);
        nextAt(TOUCH, INTERVAL).fail(error);
        jumpTo(INTERVAL + BACKOFF);
        FakeCall retry = next(TOUCH);
        assertThat(retry.node()).isSameAs(second);
        retry.renew();
        assertHeldUntil(hold, INTERVAL + BACKOFF + LEASE);
    }

    @Test
    void renewalsHaveAStreamOfTheirOwn() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall call = next(ACQUIRE);
        call.grant();
        holdOf(acquire);
        FakeNode.Exchange renewals = nextAt(TOUCH, INTERVAL).exchange();
        assertThat(renewals).isNotSameAs(call.exchange());
        assertThat(renewals.connection()).isEqualTo(call.exchange().connection());
    }

    @Test
    void streamOfRenewalsCarriesNoProbes() {
        hold(lock);
        first.freeze();
        nextAt(TOUCH, INTERVAL);
        runTo(INTERVAL + 1_500);
        assertThat(arrived(REQUEST_NOT_SET)).isEmpty();
    }

    @Test
    void nothingIsRenewedAfterTheHoldWasClosed() {
        Hold hold = hold(lock);
        Background<Boolean> close = Background.run(hold::close);
        next(RELEASE);
        jumpTo(INTERVAL);
        close.result();
        assertThat(arrived(TOUCH)).isEmpty();
    }

    @Test
    void blockedListenersDelayNeitherRenewalsNorOtherListeners() {
        Semaphore resume = new Semaphore(0);
        Hold lost = hold(lock.ttl(Duration.ofSeconds(1)));
        Hold kept = hold(sema.lock("other"));
        for (int i = 0; i < 20; i++) {
            lost.onLost(loss -> resume.acquireUninterruptibly());
        }
        jumpTo(1_000);
        Await.until("all listeners are blocked", () -> resume.getQueueLength() == 20);
        nextAt(TOUCH, INTERVAL).renew();
        assertHeldUntil(kept, INTERVAL + LEASE);
        resume.release(20);
    }
}
