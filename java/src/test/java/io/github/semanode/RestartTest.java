package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;

class RestartTest {
    @Test
    void lockAndItsHoldStillWorkAfterTheClusterRestarts() throws Exception {
        try (LocalCluster cluster = new LocalCluster(1);
                Sema sema = cluster.client()) {
            NamedLock lock = sema.lock("report").ttl(RealNodeFixture.TTL);
            Hold before = lock.acquire();
            cluster.kill(0);
            Background<Long> waiter = Background.call(() -> lock.call(Hold::token));
            cluster.restart(0);
            cluster.awaitReady(0);
            cluster.awaitWaiters("report", 1);
            before.close();
            assertThat(waiter.result()).isGreaterThan(before.token());
        }
    }
}
