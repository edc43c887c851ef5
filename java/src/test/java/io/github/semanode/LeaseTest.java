package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.ACQUIRE;
import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static io.github.semanode.internal.runtime.Timeouts.MILLISECOND;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.protobuf.Timestamp;
import io.github.semanode.internal.proto.Cutoff;
import io.github.semanode.internal.proto.CutoffReason;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.runtime.Timeouts;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class LeaseTest extends VirtualTimeFixture {
    @ParameterizedTest
    @CsvSource({"100, 69", "1000, 870", "30000, 26680"})
    void leaseIsTheTtlMinusTheMargin(long ttl, long lease) {
        assertHeldUntil(hold(lock.ttl(Duration.ofMillis(ttl))), lease);
    }

    @Test
    void firstLeaseStartsWhenTheAcquireIsSent() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall call = next(ACQUIRE);
        jumpTo(1_500);
        call.grant();
        assertHeldUntil(holdOf(acquire), LEASE);
    }

    @Test
    void leaseOfARetriedAcquireStartsWithItsFirstTry() {
        Background<Hold> acquire = tryAcquire(lock);
        next(ACQUIRE);
        nextAt(ACQUIRE, 2_000).grant();
        assertHeldUntil(holdOf(acquire), LEASE);
    }

    @Test
    void renewedLeaseStartsWhenTheRenewalIsSent() {
        Hold hold = hold(lock);
        FakeCall renewal = nextAt(TOUCH, INTERVAL);
        jumpTo(INTERVAL + 1_500);
        renewal.renew();
        assertHeldUntil(hold, INTERVAL + LEASE);
    }

    @Test
    void lateResponseExtendsTheLeaseFromItsOwnRenewal() {
        Hold hold = hold(lock);
        FakeCall older = nextAt(TOUCH, INTERVAL);
        jumpTo(2 * INTERVAL);
        next(TOUCH);
        older.renew();
        assertHeldUntil(hold, INTERVAL + LEASE);
    }

    @Test
    void lateGrantIsUsedOnlyAfterARenewal() {
        Background<Hold> acquire = Background.call(lock::acquire);
        grantAfterLongWait();
        FakeCall confirmation = next(TOUCH);
        jumpTo(12_000);
        assertThat(acquire.isBlocked()).isTrue();
        confirmation.renew();
        assertHeldUntil(holdOf(acquire), 11_000 + LEASE);
    }

    @Test
    void lateGrantThatHasExpiredIsAcquiredAgain() {
        Background<Hold> acquire = Background.call(lock::acquire);
        FakeCall expired = grantAfterLongWait();
        next(TOUCH).fail(ErrorCode.NOT_HELD);
        FakeCall again = next(WAIT);
        assertThat(again.key()).isNotEqualTo(expired.key());
        again.grant(info -> info.setToken(77));
        assertThat(holdOf(acquire).token()).isEqualTo(77);
    }

    @Test
    void lateResponseDoesNotReviveTheLease() {
        Lease lease = sema.session().newLease("report", sema.session().loop().now() + MILLISECOND);
        clock.advance(1);
        lease.extend(Timeouts.NEVER);
        assertThat(lease.isHeld()).isFalse();
    }

    @Test
    void checkReadsTheClockBeforeAnyTimerHasFired() {
        Hold hold = hold(lock);
        Semaphore resume = new Semaphore(0);
        sema.session().loop().submit(resume::acquireUninterruptibly);
        try {
            Await.until("the loop is blocked", resume::hasQueuedThreads);
            clock.advance(LEASE);
            assertThatThrownBy(hold::check).isInstanceOf(LockLostException.class);
        } finally {
            resume.release();
        }
    }

    @Test
    void listenerIsNotifiedWhenTheLeaseEnds() {
        CompletableFuture<LockLostException> loss = new CompletableFuture<>();
        hold(lock).onLost(loss::complete);
        nextAt(TOUCH, INTERVAL);
        jumpTo(2 * INTERVAL);
        jumpTo(LEASE);
        assertThat(Background.resultOf(loss)).hasMessageContainingAll("report", "renewed", first.address());
    }

    @Test
    void windDownEndsTheLeaseEarlierButKeepsTheTtl() {
        Background<Hold> acquire = tryAcquire(lock.windDown(Duration.ofSeconds(10)));
        FakeCall call = next(ACQUIRE);
        assertThat(call.request().getAcquire().getTimeout().getSeconds()).isEqualTo(30);
        call.grant();
        assertHeldUntil(holdOf(acquire), 17_780);
    }

    @Test
    void rejectedRenewalEndsTheLeaseAtOnce() {
        Hold hold = hold(lock);
        nextAt(TOUCH, INTERVAL).fail(ErrorCode.NOT_HELD);
        settle();
        assertThatThrownBy(hold::close).isInstanceOf(LockLostException.class);
    }

    @Test
    void revokedLockIsRenewedWhileItsWorkStops() {
        Hold hold = hold(lock);
        Cutoff.Builder revoked = Cutoff.newBuilder().setReason(CutoffReason.CUTOFF_REASON_REVOKED);
        nextAt(TOUCH, INTERVAL).renew(info -> info.setCutoff(revoked));
        settle();
        assertThatThrownBy(hold::check).isInstanceOf(LockRevokedException.class);
        nextAt(TOUCH, 2 * INTERVAL);
    }

    @Test
    void maximumHoldTimeEndsTheWorkWithoutARenewal() {
        Background<Hold> acquire = tryAcquire(lock.atMost(Duration.ofSeconds(4)));
        Cutoff.Builder maximum = Cutoff.newBuilder().setReason(CutoffReason.CUTOFF_REASON_MAXIMUM);
        maximum.getRenewableForBuilder().setSeconds(4);
        next(ACQUIRE).grant(info -> info.setCutoff(maximum));
        assertHeldUntil(holdOf(acquire), 4_000);
    }

    @Test
    void renewalOfAnotherGrantEndsTheLeaseWithoutARelease() {
        Hold hold = hold(lock);
        nextAt(TOUCH, INTERVAL)
                .renew(info -> info.setCreatedAt(Timestamp.newBuilder().setSeconds(2_000)));
        settle();
        assertThatThrownBy(hold::check).hasMessageContaining("another grant");
        assertThatThrownBy(hold::close).isInstanceOf(LockLostException.class);
        jumpTo(2 * INTERVAL);
        assertThat(arrived(TOUCH)).isEmpty();
        assertThat(arrived(RELEASE)).isEmpty();
    }

    @Test
    void foreignRenewalDoesNotExtendTheLease() {
        Hold hold = hold(lock);
        nextAt(TOUCH, INTERVAL).renew(info -> info.setToken(hold.token() + 1));
        assertHeldUntil(hold, LEASE);
    }

    private FakeCall grantAfterLongWait() {
        FakeCall wait = next(WAIT);
        wait.queue();
        runTo(11_000);
        wait.grant();
        return wait;
    }
}
