package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.GET;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.parallel.ExecutionMode.CONCURRENT;

import com.google.protobuf.Timestamp;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.GetResponse;
import io.github.semanode.internal.proto.Info;
import io.github.semanode.internal.runtime.Durations;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Timeouts;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The first join of a worker whose group may have a crashed member. Other systems may not provide a host name. */
@EnabledOnOs(OS.LINUX)
@Execution(CONCURRENT)
class RestartDelayTest extends VirtualTimeFixture {
    private static final long TTL_SECONDS = 5;
    private static final long UNUSED_PID = 999_999_999;

    private final String name = LocalCluster.uniqueName() + "-feeds";
    private final ProcessTag self = requireNonNull(ProcessTag.current());
    private final Info.Builder crashed = member(new ProcessTag(self.host(), UNUSED_PID, 0));
    private final Info.Builder healthy = Info.newBuilder().setToken(2).setOwner("healthy#key");

    @AutoClose
    private final Warnings warnings = new Warnings(Text.quote(name));

    @ParameterizedTest
    @ValueSource(strings = {"unused PID", "same PID"})
    void workerWarnsOnceAndJoinsWhenTheCrashedMemberExpires(String kind) {
        long pid = kind.equals("same PID") ? self.pid() : UNUSED_PID;
        Info.Builder member = member(new ProcessTag(self.host(), pid, self.nonce() + 1));
        start();
        respond(member, healthy);
        respond(member, healthy);
        respond(member.setExpired(true), healthy);

        assertThat(next(WAIT).request().getWait().getOwner()).endsWith(self.format());
        assertThat(warnings.messages())
                .singleElement()
                .asString()
                .contains("seems to have crashed soon after its start, joining after its TTL", member.getOwner());
    }

    @ParameterizedTest
    @ValueSource(strings = {"running", "this process", "other host", "no tag", "old", "expired", "alone"})
    void workerJoinsAtOnceBesideAMemberThatIs(String kind) {
        long parent = ProcessHandle.current().parent().orElseThrow().pid();
        Info.Builder member = switch (kind) {
            case "running" -> member(new ProcessTag(self.host(), parent, 0));
            case "this process" -> member(self);
            case "other host" -> member(new ProcessTag(self.host() + 1, UNUSED_PID, 0));
            case "no tag" -> crashed.setOwner("member#key");
            case "old" -> crashed.setUpdatedAt(time(TTL_SECONDS));
            case "expired" -> crashed.setExpired(true);
            default -> crashed;
        };
        start();
        respond(member, healthy.setExpired(kind.equals("alone")));
        next(WAIT);
        assertThat(warnings.messages()).isEmpty();
    }

    @ParameterizedTest
    @ValueSource(strings = {"renewal", "no other member", "failed read", "TTL"})
    void delayEndsAt(String event) {
        start();
        respond(crashed, healthy);
        FakeCall read = nextRead();
        switch (event) {
            case "renewal" -> read.describe(group(crashed.setUpdatedAt(time(2)), healthy));
            case "no other member" -> read.describe(group(crashed));
            case "failed read" -> read.fail(ErrorCode.LIMIT);
            default -> jumpTo(TTL_SECONDS * 1_000);
        }
        next(WAIT);
    }

    @Test
    void delayEndsAfterOneTtlEvenIfTheMemberRemains() {
        start();
        respond(crashed, healthy);
        FakeCall read = nextRead();
        jumpTo(TTL_SECONDS * 1_000 - 1);
        nextRead(); // The client has repeated the slow read on another node.
        read.describe(group(crashed, healthy));
        nextRead(); // Its time limit must start before the clock moves.
        jumpTo(TTL_SECONDS * 1_000);
        next(WAIT);
    }

    @Test
    void workerJoinsIfTheFirstReadFails() {
        start();
        nextRead().fail(ErrorCode.LIMIT);
        next(WAIT);
        assertThat(warnings.messages()).isEmpty();
    }

    @ParameterizedTest
    @ValueSource(strings = {"worker", "client"})
    void closeEndsTheDelayWithoutAJoin(String closed) {
        ShardWorker worker = start();
        respond(crashed, healthy);
        warnings.await();
        Background.run(closed.equals("worker") ? worker::close : sema::close);
        Background.run(worker::await).result();
        assertThat(arrived(WAIT)).isEmpty();
        Await.until("the client has dropped the worker", sema.workers()::isEmpty);
    }

    private ShardWorker start() {
        return sema.lock(name).ttl(Duration.ofSeconds(TTL_SECONDS)).spread(List.of("0"), new ShardCalls());
    }

    private void respond(Info.Builder... members) {
        nextRead().describe(group(members));
    }

    private FakeCall nextRead() {
        FakeCall read = next(GET);
        assertThat(read.request().getGet().getStale()).isFalse();
        assertThat(arrived(WAIT)).as("joins").isEmpty();
        return read;
    }

    private static GetResponse.Builder group(Info.Builder... members) {
        GetResponse.Builder group = GetResponse.newBuilder();
        for (Info.Builder member : members) {
            group.addHolders(member);
        }
        return group;
    }

    /** Returns a member that last renewed one second after its join. */
    private static Info.Builder member(ProcessTag process) {
        return Info.newBuilder()
                .setToken(1)
                .setOwner("member#key" + process.format())
                .setTimeout(Durations.toProto(TTL_SECONDS * Timeouts.SECOND))
                .setCreatedAt(time(0))
                .setUpdatedAt(time(1));
    }

    private static Timestamp time(long seconds) {
        return Timestamp.newBuilder().setSeconds(1_000 + seconds).build();
    }
}
