package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.time.Instant;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.test.support.AbstractExtensibleLockProviderIntegrationTest;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

/** ShedLock's tests for providers. They use real time, and fail if the machine stalls for 2 s. */
@Isolated
@Tag("scheduled")
class ShedLockKitTest extends AbstractExtensibleLockProviderIntegrationTest {
    private final LocalCluster cluster = LocalCluster.shared();
    private final Sema sema = cluster.client();
    private final String prefix = LocalCluster.uniqueName() + "/";
    private final SemaLockProvider provider = new SemaLockProvider(sema, prefix);

    /** Keeps the time for the connection out of the tests' margins. */
    @BeforeEach
    void connect() {
        provider.lock(new LockConfiguration(Instant.now(), "connect", Duration.ofHours(1), Duration.ZERO))
                .orElseThrow()
                .unlock();
    }

    @AfterEach
    void closeClient() {
        sema.close();
    }

    /** The kit lets a provider choose how late a lock may become free. Its default of 100 ms needs an idle machine. */
    @Test
    @Override
    public void shouldLockAtLeastFor() throws InterruptedException {
        doTestShouldLockAtLeastFor(2_000);
    }

    @Override
    protected ExtensibleLockProvider getLockProvider() {
        return provider;
    }

    @Override
    protected void assertUnlocked(String name) {
        cluster.awaitFree(prefix + name);
    }

    @Override
    protected void assertLocked(String name) {
        try {
            assertThat(cluster.get(prefix + name).get("free").getAsBoolean()).isFalse();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
