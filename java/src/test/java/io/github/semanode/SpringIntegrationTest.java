package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.springframework.integration.leader.Context;
import org.springframework.integration.leader.DefaultCandidate;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;
import org.springframework.integration.support.locks.LockRegistry;
import org.springframework.integration.util.CheckedCallable;
import org.springframework.integration.util.CheckedRunnable;

@SuppressWarnings({"rawtypes", "unchecked"}) // LockRegistry is generic in Spring Integration 7, but not in 6
class SpringIntegrationTest {
    private static final Duration TTL = Duration.ofHours(1);

    private final String key = LocalCluster.uniqueName();
    private final String lockName = "app/" + key;

    @Test
    void executeLockedIsReentrantAndExcludesOtherClients() throws Throwable {
        LocalCluster cluster = LocalCluster.shared();
        try (Sema sema = cluster.builder().clock(ManualClock.running()).build();
                Sema rival = cluster.builder().clock(ManualClock.running()).build()) {
            LockRegistry registry = registry(sema, TTL, Duration.ZERO);
            LockRegistry rivals = registry(rival, TTL, Duration.ZERO);
            CheckedCallable<String, RuntimeException> inner = () -> "result";
            CheckedCallable<Object, Throwable> outer = () -> {
                Object result = registry.executeLocked(key, Duration.ZERO, inner);
                assertThatThrownBy(() -> rivals.executeLocked(key, Duration.ofMillis(1), inner))
                        .isInstanceOf(TimeoutException.class);
                return result;
            };

            assertThat(registry.executeLocked(key, outer)).isEqualTo("result");
            assertThat(rivals.executeLocked(key, Await.LIMIT, inner)).isEqualTo("result");
            assertThat(sema.threadHolds().isEmpty()).isTrue();
        }
    }

    @Test
    void executeLockedReleasesTheLockAfterAnException() {
        LocalCluster cluster = LocalCluster.shared();
        try (Sema sema = cluster.client()) {
            IOException failure = new IOException("the work failed");
            CheckedRunnable<IOException> work = () -> {
                throw failure;
            };
            assertThatThrownBy(() -> registry(sema, TTL, Duration.ZERO).executeLocked(key, work))
                    .isSameAs(failure);
            cluster.awaitFree(lockName);
        }
    }

    @Test
    void executeLockedReportsALoss() {
        ManualClock clock = ManualClock.running();
        try (Sema sema = LocalCluster.shared().builder().clock(clock).build()) {
            CheckedRunnable<RuntimeException> work = () -> clock.advance(TTL.toMillis());
            assertThatThrownBy(() -> registry(sema, TTL, Duration.ZERO).executeLocked(key, work))
                    .isInstanceOf(LockLostException.class);
        }
    }

    @Test
    void leaderIsRevokedAfterALossAndLeadsAgain() {
        ManualClock clock = ManualClock.running();
        try (Sema sema = LocalCluster.shared().builder().clock(clock).build();
                Candidate candidate = new Candidate(registry(sema, TTL, Duration.ZERO), () -> false)) {
            candidate.awaitEvents("granted");
            clock.skip(sema, TTL);
            candidate.awaitEvents("granted", "revoked", "granted");
        }
    }

    @Test
    @Tag("scheduled")
    void leaderOnAFrozenNodeStepsDownBeforeTheNextLeads() throws Exception {
        Duration ttl = Duration.ofSeconds(30);
        Duration windDown = Duration.ofSeconds(15);
        try (LocalCluster cluster = new LocalCluster(3);
                Sema cutOff =
                        cluster.builder().endpoints(cluster.endpoints().get(0)).build();
                Sema connected = cluster.client();
                Candidate first = new Candidate(registry(cutOff, ttl, windDown), () -> false)) {
            first.awaitEvents("granted");
            try (Candidate second = new Candidate(registry(connected, ttl, windDown), first::isLeader)) {
                cluster.freeze(0);
                second.awaitEvents("granted");
                first.awaitEvents("granted", "revoked");
                cluster.thaw(0);
                cluster.awaitWaiters(lockName, 1);
                assertThat(first.isLeader()).isFalse();
            }
            first.awaitEvents("granted", "revoked", "granted");
        }
    }

    private static LockRegistry registry(Sema sema, Duration ttl, Duration windDown) {
        return key ->
                sema.lock("app/" + key).ttl(ttl).windDown(windDown).asLock().interruptOnLoss();
    }

    /** A candidate with a running initiator. */
    private final class Candidate extends DefaultCandidate implements AutoCloseable {
        private final List<String> events = new CopyOnWriteArrayList<>();
        private final BooleanSupplier rivalLeads;
        private final LockRegistryLeaderInitiator initiator;

        Candidate(LockRegistry registry, BooleanSupplier rivalLeads) {
            super(LocalCluster.uniqueName(), key);
            this.rivalLeads = rivalLeads;
            this.initiator = new LockRegistryLeaderInitiator(registry, this);
            initiator.start();
        }

        @Override
        public void onGranted(Context context) {
            events.add(rivalLeads.getAsBoolean() ? "granted while the rival leads" : "granted");
        }

        @Override
        public void onRevoked(Context context) {
            events.add("revoked");
        }

        @Override
        public void close() {
            initiator.destroy();
        }

        boolean isLeader() {
            return initiator.getContext().isLeader();
        }

        void awaitEvents(String... expected) {
            Await.until("the events are " + List.of(expected), () -> events.size() >= expected.length);
            assertThat(events).containsExactly(expected);
        }
    }
}
