package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.GET;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.parallel.ExecutionMode.CONCURRENT;

import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.GetResponse;
import io.github.semanode.internal.proto.Info;
import io.github.semanode.internal.proto.Sharing;
import io.github.semanode.internal.runtime.Text;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Execution;

/** A worker that waits for the shards of its share. The clock moves only while a round waits for its first read. */
@Execution(CONCURRENT)
class LongWaitTest extends VirtualTimeFixture {
    private static final long TTL = 900;
    /** Three times the TTL, which counts as at least one second. */
    private static final long PATIENCE = 3_000;

    private final String name = LocalCluster.uniqueName() + "-feeds";
    private final NamedLock feeds = sema.lock(name).ttl(Duration.ofMillis(TTL));
    private final List<FakeCall> waits = new ArrayList<>();
    private long time;

    @AutoClose
    private final Warnings warnings = new Warnings(Text.quote(name) + ": still waiting for");

    @Test
    void warningNamesTheHolderOncePerPeriod() {
        FakeCall read = runRoundAt(PATIENCE - 1, waitForTwoShards(feeds));
        read = runRoundAt(PATIENCE, read);
        read = respondForShard(read, heldBy("canary"));
        assertThat(warnings.messages())
                .singleElement()
                .asString()
                .endsWith("2 of its shards, such as \"" + name
                        + "/shards/0\", whose holder \"canary\" has another list or hangs");

        read = runRoundAt(2 * PATIENCE - 1, read);
        read = runRoundAt(2 * PATIENCE, read);
        respondForShard(read, heldBy("canary"));
        assertThat(warnings.messages()).hasSize(2);
    }

    @Test
    void minimumHoldTimeDelaysTheWarning() {
        FakeCall read = waitForTwoShards(feeds.atLeast(Duration.ofMillis(500)));
        read = runRoundAt(PATIENCE + 499, read);
        read = runRoundAt(PATIENCE + 500, read);
        respondForShard(read, heldBy("canary"));
        assertThat(warnings.messages()).hasSize(1);
    }

    @Test
    void shardWithoutAHolderCausesNoWarning() {
        FakeCall read = runRoundAt(PATIENCE, waitForTwoShards(feeds));
        assertReadsShard(read);
        read.fail(ErrorCode.NOT_FOUND);
        next(GET);
        assertThat(warnings.messages()).isEmpty();
    }

    /** Returns the first read of the round after the one in which the waits began. */
    private FakeCall waitForTwoShards(NamedLock options) {
        options.spread(ShardCalls.numbered(2), new ShardCalls());
        if (ProcessTag.current() != null) {
            next(GET).describe(GetResponse.newBuilder());
        }
        FakeCall join = next(WAIT);
        Sharing.Builder sharing =
                Sharing.newBuilder().setTerms(join.request().getWait().getTerms());
        join.grant(info -> info.setSharing(sharing));
        next(GET).describe(GetResponse.newBuilder());
        waits.addAll(next(WAIT, 2));
        waits.forEach(FakeCall::queue);
        return next(GET);
    }

    /** Moves the clock, keeps the membership alive, responds to a read of the group, and returns the next read. */
    private FakeCall runRoundAt(long end, FakeCall groupRead) {
        assertThat(groupRead.request().getGet().getName()).contains("/groups/");
        while (time < end) {
            time = Math.min(end, time + TTL / 3);
            jumpTo(time);
            next(TOUCH, arrived(TOUCH).size()).forEach(FakeCall::renew);
            waits.forEach(FakeCall::queue);
        }
        List<FakeCall> retries = next(GET, arrived(GET).size()); // of the same read, at other nodes
        FakeCall latest = retries.isEmpty() ? groupRead : retries.getLast();
        latest.describe(GetResponse.newBuilder());
        return next(GET);
    }

    /** Returns the first read of the next round. */
    private FakeCall respondForShard(FakeCall read, GetResponse.Builder state) {
        assertReadsShard(read);
        read.describe(state);
        return next(GET);
    }

    private void assertReadsShard(FakeCall read) {
        assertThat(read.request().getGet().getName()).isEqualTo(name + "/shards/0");
    }

    private static GetResponse.Builder heldBy(String owner) {
        return GetResponse.newBuilder().addHolders(Info.newBuilder().setToken(1).setOwner(owner));
    }
}
