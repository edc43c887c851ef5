package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.runtime.Loop;
import java.time.Duration;
import org.junit.jupiter.api.AutoClose;

/** A client of the shared node, and a lock that no other test uses. */
abstract class RealNodeFixture {
    /** No stall of the machine can cost a lock with this TTL, and a lock that is left behind outlasts the test. */
    static final Duration TTL = Duration.ofMinutes(30);

    final LocalCluster cluster = LocalCluster.shared();
    private final ManualClock clock = ManualClock.running();

    @AutoClose
    final Sema sema = cluster.builder().clock(clock).build();

    final String name = LocalCluster.uniqueName();
    final NamedLock lock = sema.lock(name).ttl(TTL);

    /** Makes the client behave as if its process had been paused for a TTL. The node still has its locks. */
    final void pauseClient() {
        clock.advance(TTL.toMillis());
        Loop loop = sema.session().loop();
        loop.submit(loop::runTimers);
    }

    /** Moves the client's clock, and runs the timers that are then due. */
    final void skip(Duration duration) {
        clock.skip(sema, duration);
    }

    final void assertBusy(NamedLock wanted) throws InterruptedException {
        try (Hold unexpected = wanted.tryAcquire().orElse(null)) {
            assertThat(unexpected).isNull();
        }
    }
}
