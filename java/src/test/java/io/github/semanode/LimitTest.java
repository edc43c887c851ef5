package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.internal.runtime.Text;
import java.time.Duration;
import org.junit.jupiter.api.Test;

/** An exception names an operator's limit and who set it. */
final class LimitTest extends RealNodeFixture {
    private final NamedLock permit = lock.permits(8).owner("worker");

    @Test
    void throttledNameHasItsHolderAndLimit() throws Exception {
        limit(1);
        try (Hold _ = permit.acquire()) {
            assertRefused("held by worker, and is limited to 1 by alice");
        }
    }

    @Test
    void pausedNameIsNotReportedAsHeld() throws Exception {
        limit(0);
        assertRefused("paused by alice");
    }

    @Test
    void pausedNameHasItsRemainingHolder() throws Exception {
        try (Hold _ = permit.acquire()) {
            limit(0);
            assertRefused("held by worker, and is paused by alice");
        }
    }

    private void limit(int permits) throws Exception {
        cluster.cli("limit", name, Integer.toString(permits), "--owner", "alice");
    }

    private void assertRefused(String state) {
        try (Sema other = cluster.client()) {
            NamedLock wanted = other.lock(name).permits(8).waitLimit(Duration.ofMillis(100));
            assertThatThrownBy(() -> wanted.acquire().close())
                    .isInstanceOf(LockHeldException.class)
                    .hasMessage("lock " + Text.quote(name) + " is " + state);
        }
    }
}
