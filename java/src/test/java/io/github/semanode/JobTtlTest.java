package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.ACQUIRE;
import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static java.time.Duration.ZERO;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.runtime.Durations;
import io.github.semanode.internal.runtime.Text;
import java.time.Duration;
import java.time.Instant;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The TTL of a ShedLock job, and its lock during outages. */
class JobTtlTest extends VirtualTimeFixture {
    private record Run(SimpleLock lock, Hold hold) {}

    private static final long MINUTE = 60_000;
    private static final Duration HOUR = Duration.ofHours(1);

    private final SemaLockProvider provider = new SemaLockProvider(sema, "jobs/");
    private final String job = LocalCluster.uniqueName();

    @AutoClose
    private final Warnings losses = new Warnings(Text.quote(job) + " has lost its lock");

    @ParameterizedTest
    @CsvSource({"PT0S, PT0.1S", "PT50M, PT50M", "P30D, P7D"})
    void ttlIsLockAtMostForWithinTheLimits(Duration lockAtMostFor, Duration ttl) {
        request(provider, lockAtMostFor);
        assertThat(next(ACQUIRE).request().getAcquire().getTimeout()).isEqualTo(Durations.toProto(ttl.toNanos()));
    }

    @Test
    void leaseThatEndsBeforeTheDeadlineDoesNotReleaseTheLock() {
        Run run = start(provider);
        jumpTo(53 * MINUTE);
        run.hold().check();

        jumpTo(54 * MINUTE);
        losses.await();
        assertThat(run.lock().extend(HOUR, ZERO)).isEmpty();
        nextAt(RELEASE, 60 * MINUTE).release();
    }

    @Test
    void outageNearTheDeadlineCostsNothingAndTheReleaseOutlastsIt() {
        Run run = start(provider);
        nextAt(TOUCH, 20 * MINUTE).renew();
        jumpTo(60 * MINUTE - 1);
        next(TOUCH); // it gets no response
        run.hold().check();

        nextAt(RELEASE, 60 * MINUTE).fail(ErrorCode.NOT_LEADER);
        assertThat(run.hold().isHeld()).isFalse();
        jumpTo(60 * MINUTE + 10_000);
        next(RELEASE).release();
    }

    @Test
    void extensionIsRenewedBeyondTheTtl() {
        Run run = start(provider);
        assertThat(run.lock().extend(Duration.ofMinutes(90), ZERO)).isPresent();
        for (long minutes = 20; minutes <= 80; minutes += 20) {
            nextAt(TOUCH, minutes * MINUTE).renew();
        }
        run.hold().check();
        nextAt(RELEASE, 90 * MINUTE).release();
    }

    @Test
    void extensionThatIsNotRenewedIsLostWithinTheTtl() {
        Run run = start(provider);
        assertThat(run.lock().extend(Duration.ofMinutes(90), ZERO)).isPresent();
        jumpTo(54 * MINUTE);
        assertThat(run.hold().isHeld()).isFalse();
        losses.await();
        nextAt(RELEASE, 90 * MINUTE).release();
    }

    @Test
    void closingTheClientDoesNotReleaseTheLockOfARunningJob() {
        start(provider);
        sema.session().close();
        jumpTo(MINUTE);
        assertThat(arrived(RELEASE)).isEmpty();
    }

    @Test
    void explicitTtlAppliesAndALossIsLoggedOnceWhileTheJobRuns() {
        Run run = start(new SemaLockProvider(sema, "jobs/", Duration.ofSeconds(30)));
        assertHeldUntil(run.hold(), LEASE);
        losses.await();
        assertThat(arrived(RELEASE)).isEmpty();

        run.lock().unlock();
        assertThat(losses.await()).hasSize(1);
    }

    /** Starts a run whose lockAtMostFor is one hour. */
    private Run start(SemaLockProvider from) {
        Background<Run> run = request(from, HOUR);
        next(ACQUIRE).grant();
        return run.result();
    }

    private Background<Run> request(SemaLockProvider from, Duration lockAtMostFor) {
        LockConfiguration config = new LockConfiguration(Instant.now(), job, lockAtMostFor, ZERO);
        return Background.call(() -> new Run(from.lock(config).orElseThrow(), SemaLockProvider.currentHold(job)));
    }
}
