package io.github.semanode;

import static io.github.semanode.RealNodeFixture.TTL;
import static io.github.semanode.ShardCalls.awaitEvenShares;
import static io.github.semanode.ShardCalls.numbered;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.parallel.ExecutionMode.CONCURRENT;

import io.github.semanode.internal.runtime.Watchdog;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Workers with a real node. The tests mostly wait for rounds, so they run concurrently. Their client closes them. */
@Execution(CONCURRENT)
class SpreadTest {
    private static final List<String> ONE = List.of("0");

    private final LocalCluster cluster = LocalCluster.shared();
    private final ManualClock clock = ManualClock.running();
    private final String name = LocalCluster.uniqueName() + "-feeds";
    private final ShardCalls first = new ShardCalls();
    private final ShardCalls second = new ShardCalls();

    @AutoClose
    private final Sema sema = cluster.builder().clock(clock).build();

    private final NamedLock lock = sema.lock(name).ttl(TTL);

    @AutoClose
    private final Warnings warnings = new Warnings('"' + name);

    @Test
    void shardsFollowAJoinAndAClose() throws Exception {
        List<String> shards = numbered(6);
        lock.spread(shards, first);
        awaitEvenShares(shards, first);

        ShardWorker newcomer = lock.spread(shards, second);
        awaitEvenShares(shards, first, second);
        assertThat(first.started()).hasSize(6);

        newcomer.close();
        assertThat(second.running()).isEmpty();
        newcomer.await();
        awaitEvenShares(shards, first);
        assertThat(first.started()).hasSize(9);
        assertThat(second.started()).hasSize(3);
        assertThat(warnings.messages()).isEmpty();
    }

    @Test
    void shardsOfACrashedWorkerMove() {
        List<String> shards = numbered(4);
        lock.spread(shards, first);
        try (Sema victim = cluster.client()) {
            victim.lock(name).ttl(Duration.ofSeconds(3)).spread(shards, second);
            awaitEvenShares(shards, first, second);
            Watchdog watchdog = victim.session().watchdog();
            watchdog.markClosing(); // no session replaces the failed one, so nothing is renewed or released
            watchdog.fail(new Error("a crash that this test expects"));
            awaitEvenShares(shards, first);
        }
    }

    @Test
    void shardThatOnlyACanaryKnowsGetsAWorker() {
        lock.spread(numbered(2), first);
        awaitEvenShares(numbered(2), first);
        lock.spread(numbered(3), second);
        second.awaitHold("2");
        assertThat(first.running()).containsExactlyInAnyOrder("0", "1");
    }

    @Test
    void shardLockHasThePromisedNameAndTheOptions() throws Exception {
        List<String> shards = new ArrayList<>(List.of("eu/1", "eu/1"));
        lock.owner("poller").windDown(TTL.dividedBy(2)).spread(shards, first);
        shards.clear();
        Hold hold = first.awaitHold("eu/1");
        assertThat(sema.get(name + "/shards/eu/1").holders())
                .extracting(LockState.Holder::owner)
                .containsExactly("poller");
        assertThatThrownBy(hold::detach).isInstanceOf(InvalidRequestException.class);

        clock.skip(sema, TTL.dividedBy(2));
        assertThat(hold.isHeld()).as("held in the wind-down").isFalse();
        Await.until("the work runs again", () -> first.started().size() == 2);
        assertThat(warnings.await()).anyMatch(message -> message.contains("\": lock lost: "));
        assertThat(warnings.messages()).noneMatch(message -> message.contains("membership"));
    }

    @ParameterizedTest
    @ValueSource(strings = {"lost", "revoked", "atMost"})
    void hungWorkIsNotCalledAgainEvenAfterARejoin(String cause) throws Exception {
        List<Hold> hung = new CopyOnWriteArrayList<>();
        Semaphore finish = new Semaphore(0);
        AtomicBoolean otherReturns = new AtomicBoolean();
        AtomicInteger seconds = new AtomicInteger();
        NamedLock limited = cause.equals("atMost") ? lock.atMost(TTL.dividedBy(4)) : lock;
        limited.spread(List.of("hangs", "other"), (shard, hold) -> {
            if (shard.equals("hangs")) {
                hung.add(hold);
                finish.acquireUninterruptibly();
            } else if (otherReturns.get()) {
                seconds.incrementAndGet();
            } else {
                first.run(shard, hold);
            }
        });
        try {
            Await.until("the work hangs", finish::hasQueuedThreads);
            first.awaitHold("other");
            switch (cause) {
                case "lost" -> cluster.cli("release", name + "/shards/hangs", "--force");
                case "revoked" -> cluster.cli("revoke", name + "/shards/hangs", "--grace", "30m", "--wait", "0");
                default -> {}
            }
            clock.skip(sema, TTL.dividedBy(2)); // the renewal finds the cause
            Await.until("the work is notified", () -> !hung.get(0).isHeld());
            Await.until(
                    "the other shard is held", () -> first.awaitHold("other").isHeld());

            // Only from now on, because a skip of the clock would end a release before the node has received it.
            otherReturns.set(true);
            clock.skip(sema, TTL);
            Await.until("the membership is lost", () -> countWarnings("the membership was lost") == 1);
            Await.until("the worker has rejoined", () -> seconds.get() >= 3);
            assertThat(hung).hasSize(1);
            assertThat(sema.get(name + "/shards/hangs").waiting()).isZero();

            long before = countWarnings("the work has not stopped");
            clock.skip(sema, TTL);
            Await.until("there is a warning", () -> countWarnings("the work has not stopped") > before);
        } finally {
            finish.release(Integer.MAX_VALUE);
        }
        Await.until("the work runs again", () -> hung.size() > 1);
    }

    @Test
    void workThatFailsOrReturnsRunsAgain() {
        AtomicInteger calls = new AtomicInteger();
        lock.spread(ONE, (shard, hold) -> {
            switch (calls.incrementAndGet()) {
                case 1 -> throw new IOException("a failure that this test expects");
                case 2 -> {}
                default -> first.run(shard, hold);
            }
        });
        first.awaitHold("0");
        assertThat(warnings.messages()).containsExactly("shard \"" + name + "/shards/0\": the work has failed");
    }

    @Test
    void errorInTheWorkEndsTheWorker() {
        Error error = new Error("an error that this test expects");
        ShardWorker worker = lock.spread(numbered(2), (shard, hold) -> {
            if (shard.equals("1")) {
                first.awaitHold("0");
                throw error;
            }
            first.run(shard, hold);
        });
        assertThat(Background.run(worker::await).failure())
                .isInstanceOf(SemaException.class)
                .cause()
                .isSameAs(error);
        assertThat(first.running()).isEmpty();
        assertThat(warnings.messages()).containsExactly("worker \"" + name + "\": the worker has ended");
        awaitNoLocks(numbered(2));
    }

    @Test
    void workerEndsIfAShardGetsNoThread() {
        Error error = new OutOfMemoryError("unable to create native thread");
        AtomicInteger elections = new AtomicInteger();
        ThreadFactory factory = task -> new Thread(task) {
            @Override
            public synchronized void start() {
                if (getName().equals("sema-election") && elections.incrementAndGet() == 3) {
                    Await.until("another shard runs", () -> !first.running().isEmpty());
                    throw error;
                }
                super.start();
            }
        };
        try (Sema limited = cluster.builder().threads(factory).build()) {
            ShardWorker worker = limited.lock(name).ttl(TTL).spread(numbered(3), first);
            assertThat(Background.run(worker::await).failure()).cause().isSameAs(error);
            assertThat(first.running()).isEmpty();
            awaitNoLocks(numbered(3));
        }
    }

    @Test
    void closeLeavesTheGroupAtOnceAndReleasesAShardAfterItsWork() throws Exception {
        Semaphore finish = new Semaphore(0);
        ShardWorker worker = lock.spread(ONE, (shard, hold) -> {
            try {
                first.run(shard, hold);
            } finally {
                finish.acquireUninterruptibly();
            }
        });
        first.awaitHold("0");
        Background<Boolean> close = Background.run(worker::close);
        Background<Boolean> end = Background.run(worker::await);
        try {
            lock.spread(ONE, second);
            cluster.awaitWaiters(name + "/shards/0", 1);
            assertThat(sema.get(SpreadNames.group(name, ONE)).holders()).hasSize(1);
            assertThat(end.isBlocked()).isTrue();
        } finally {
            finish.release();
        }
        close.result();
        end.result();
        second.awaitHold("0");
    }

    @Test
    void closeInsideTheWorkDoesNotWait() {
        CompletableFuture<ShardWorker> worker = new CompletableFuture<>();
        CompletableFuture<Boolean> heldAfterClose = new CompletableFuture<>();
        worker.complete(lock.spread(ONE, (shard, hold) -> {
            Background.resultOf(worker).close();
            heldAfterClose.complete(hold.isHeld());
        }));
        assertThat(Background.resultOf(heldAfterClose)).isFalse();
        Background.run(Background.resultOf(worker)::await).result();
        assertThat(warnings.messages()).isEmpty();
        awaitNoLocks(ONE);
    }

    @Test
    void closingTheClientEndsTheWorkerAndReleasesItsLocks() {
        ShardWorker worker = lock.spread(numbered(2), first);
        awaitEvenShares(numbered(2), first);
        sema.close();
        Background.run(worker::await).result();
        Background.run(lock.spread(ONE, second)::await).result();
        assertThat(warnings.messages()).isEmpty();
        awaitNoLocks(numbered(2));
    }

    @Test
    void runsOnATestNode() {
        ShardWorker worker;
        try (SemaTestNode node = SemaTestNode.start()) {
            worker = node.client().lock(name).spread(numbered(2), first);
            awaitEvenShares(numbered(2), first);
        }
        Background.run(worker::await).result();
    }

    private long countWarnings(String text) {
        return warnings.messages().stream()
                .filter(message -> message.contains(text))
                .count();
    }

    private void awaitNoLocks(List<String> shards) {
        cluster.awaitFree(SpreadNames.group(name, new Shards(name, shards).sorted()));
        shards.forEach(shard -> cluster.awaitFree(name + "/shards/" + shard));
    }
}
