package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.GET;
import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.tuple;
import static org.junit.jupiter.api.parallel.ExecutionMode.CONCURRENT;

import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.GetResponse;
import io.github.semanode.internal.proto.Info;
import io.github.semanode.internal.proto.Part;
import io.github.semanode.internal.proto.Sharing;
import io.github.semanode.internal.proto.Terms;
import io.github.semanode.internal.runtime.Text;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Execution;

/** The requests of one worker. Its rounds follow real time, but each waits until the test responds to its read. */
@Execution(CONCURRENT)
class SpreadRoundsTest extends VirtualTimeFixture {
    private static final List<String> ONE = List.of("0");
    private static final long TTL = 300;

    private final String name = LocalCluster.uniqueName() + "-feeds";
    private final NamedLock feeds = sema.lock(name).ttl(Duration.ofMillis(TTL));
    private final ShardCalls calls = new ShardCalls();
    private String member = "";

    @AutoClose
    private final Warnings failedReads = new Warnings(Text.quote(name) + ": a read has failed");

    @AutoClose
    private final Warnings stuck = new Warnings(name + "/shards/0\": the work has not stopped");

    @Test
    void invalidArgumentsAreRejectedBeforeAnythingIsSent() {
        for (String shard : List.of("", "a\n", "a\uD800", "a".repeat(505))) {
            assertRejected(feeds, List.of("valid", shard), Text.quote(shard));
        }
        assertRejected(feeds, List.of(), "1 to 1000");
        assertRejected(feeds, ShardCalls.numbered(1_001), "1 to 1000");
        assertRejected(sema.lock("a".repeat(488)), ONE, "too long");
        assertRejected(feeds.permits(2), ONE, "permits");
        assertRejected(feeds.shared(), ONE, "shared");
        assertRejected(feeds.also("other"), ONE, "also");
        assertRejected(feeds.waitLimit(Duration.ZERO), ONE, "waitLimit");
        assertRejected(feeds.windDown(Duration.ofMillis(TTL)), ONE, "windDown");
        assertThat(arrived(WAIT)).isEmpty();
    }

    @Test
    void workerWaitsForOneOfAHundredPermitsOfItsGroup() {
        feeds.spread(ONE, calls);
        FakeCall membership = nextJoin();
        Terms terms = membership.request().getWait().getTerms();
        assertThat(terms.getExtra().getAlsoList())
                .extracting(Part::getName, Part::getPermits)
                .containsExactly(tuple(SpreadNames.group(name, ONE), 100));

        membership.queue();
        membership.grant(info -> info.setSharing(Sharing.newBuilder().setTerms(terms)));
        nextRead(false);
    }

    @Test
    void idleWorkerMakesOneLinearizableReadPerTtl() {
        join(feeds, calls);
        nextRead(false).describe(group());
        FakeCall pending = nextRead(true);
        renewAt(TTL / 3);
        renewAt(2 * TTL / 3);
        pending.describe(group());
        pending = nextRead(true);
        renewAt(TTL);
        pending.describe(group());
        nextRead(false).describe(group());
        nextRead(true);
    }

    @Test
    void onlyALinearizableReadAndAWaiterMoveAShard() {
        Hold hold = startWork(feeds, calls);
        String rival = rivalThatGetsTheShard();
        nextRead(true).describe(group(rival));
        nextRead(false).describe(group());

        nextRead(true).describe(group(rival));
        nextRead(false).describe(group(rival));
        nextShardRead().describe(waiting(0));

        nextRead(true).describe(group(rival));
        FakeCall pending = nextShardRead();
        assertThat(hold.isHeld()).isTrue();
        pending.describe(waiting(1));
        next(RELEASE);
        assertThat(calls.running()).isEmpty();
    }

    @Test
    void workerThatLosesItsMembershipLeavesTheShardsQueue() {
        join(feeds, calls);
        nextRead(false).describe(group());
        next(WAIT).queue();
        FakeCall pending = nextRead(true);
        jumpTo(TTL);
        pending.describe(group());
        Await.until(
                "the wait is undone",
                () -> arrived(RELEASE).stream()
                        .anyMatch(call -> call.request().getRelease().getName().equals(name + "/shards/0")));
    }

    @Test
    void failedReadsKeepTheShareAndWarnOncePerTtl() {
        Hold hold = startWork(feeds.ttl(Duration.ofHours(1)), calls);
        nextRead(true).fail(ErrorCode.LIMIT);
        nextRead(true).fail(ErrorCode.LIMIT);
        nextRead(true);
        assertThat(hold.isHeld()).isTrue();
        assertThat(failedReads.messages()).hasSize(1);
    }

    @Test
    void rejectedCredentialsDoNotEndAShardsCampaign() {
        try (Warnings retries = new Warnings(name + "/shards/0\": retrying")) {
            join(feeds.ttl(Duration.ofHours(1)), calls);
            nextRead(false).describe(group());
            long[] time = {0};
            Await.until("the campaign retries", () -> {
                next(WAIT, arrived(WAIT).size()).forEach(call -> call.fail(ErrorCode.UNAUTHENTICATED));
                time[0] += 500;
                jumpTo(time[0]);
                return !retries.messages().isEmpty();
            });
        }
    }

    @Test
    void stuckWorkIsLoggedOncePerTtlDuringAReadAndAfterAClose() throws Exception {
        Semaphore finish = new Semaphore(0);
        ShardWorker worker = join(feeds, (shard, hold) -> finish.acquireUninterruptibly());
        try {
            nextRead(false).describe(group());
            next(WAIT).grant();
            Await.until("the work hangs", finish::hasQueuedThreads);
            nextRead(true);
            long time = advanceUntilWarnings(0, 1);
            Background.run(worker::close);
            time = advanceUntilWarnings(time, 3);
            assertThat(stuck.messages().size()).isLessThan((int) (time / TTL) + 1);
        } finally {
            finish.release();
        }
    }

    /** Moves the clock in small steps, and returns its time. */
    private long advanceUntilWarnings(long start, int count) {
        long[] time = {start};
        Await.until("there are " + count + " warnings", () -> {
            time[0] += TTL / 3;
            jumpTo(time[0]);
            return stuck.messages().size() >= count;
        });
        return time[0];
    }

    private void assertRejected(NamedLock invalid, List<String> shards, String message) {
        assertThatThrownBy(() -> invalid.spread(shards, calls))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContaining(message);
    }

    private ShardWorker join(NamedLock options, NamedLock.ShardTask task) {
        ShardWorker worker = options.spread(ONE, task);
        FakeCall membership = nextJoin();
        member = membership.request().getWait().getOwner();
        Sharing.Builder sharing =
                Sharing.newBuilder().setTerms(membership.request().getWait().getTerms());
        membership.grant(info -> info.setSharing(sharing));
        return worker;
    }

    private FakeCall nextJoin() {
        if (ProcessTag.current() != null) {
            nextRead(false).describe(group());
        }
        return next(WAIT);
    }

    private Hold startWork(NamedLock options, ShardCalls task) {
        join(options, task);
        nextRead(false).describe(group());
        next(WAIT).grant();
        return task.awaitHold("0");
    }

    private void renewAt(long time) {
        jumpTo(time);
        next(TOUCH).renew();
    }

    private String rivalThatGetsTheShard() {
        return IntStream.iterate(0, i -> i + 1)
                .mapToObj(i -> "rival#" + i)
                .filter(rival -> Assignment.shares(ONE, Set.of(member, rival))
                        .get(member)
                        .isEmpty())
                .findFirst()
                .orElseThrow();
    }

    private FakeCall nextRead(boolean stale) {
        return nextGet(SpreadNames.group(name, ONE), stale);
    }

    private FakeCall nextShardRead() {
        return nextGet(name + "/shards/0", false);
    }

    private FakeCall nextGet(String lockName, boolean stale) {
        FakeCall call = next(GET);
        assertThat(call.request().getGet().getName()).isEqualTo(lockName);
        assertThat(call.request().getGet().getStale()).as("stale").isEqualTo(stale);
        return call;
    }

    /** Returns a group of the other workers. A worker must count itself even if a node does not list it. */
    private static GetResponse.Builder group(String... others) {
        GetResponse.Builder group = GetResponse.newBuilder();
        for (String owner : others) {
            group.addHolders(Info.newBuilder().setToken(1).setOwner(owner));
        }
        return group;
    }

    private static GetResponse.Builder waiting(int waiters) {
        Info.Builder holder = Info.newBuilder().setToken(1).setWaiting(waiters);
        return GetResponse.newBuilder().setInfo(holder).addHolders(holder);
    }
}
