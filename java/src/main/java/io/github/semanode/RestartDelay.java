package io.github.semanode;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import com.google.protobuf.Timestamp;
import io.github.semanode.internal.proto.Info;
import io.github.semanode.internal.runtime.Durations;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Timeouts;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.function.Consumer;

/**
 * Delays a worker's first join while its group has a member that crashed on this host soon after its own join. Each
 * restart in a crash loop would otherwise take another share from the healthy workers, and block it for a TTL. A
 * mistake only delays the join.
 */
final class RestartDelay {
    private static final long READ_INTERVAL = Timeouts.SECOND;
    private static final String WARNING =
            "a worker on this host seems to have crashed soon after its start, joining after its TTL";

    private final Session session;
    private final String group;
    private final ProcessTag self;
    private final long ttl;

    RestartDelay(Session session, String group, ProcessTag self, long ttl) {
        this.session = session;
        this.group = group;
        this.self = self;
        this.ttl = ttl;
    }

    /** Reads the group, and then waits for at most one TTL until its crashed members expire or renew. */
    void await(Consumer<String> warn) throws InterruptedException {
        try {
            List<Info> members = read(Timeouts.RESPONSE); // a JVM's first connection can outlast a short TTL
            List<Info> crashed = members.stream().filter(this::hasCrashed).toList();
            if (mustWait(members, crashed)) {
                String member = Text.quote(crashed.getFirst().getOwner());
                warn.accept(WARNING + ": " + member);
                awaitExpiry(crashed);
            }
        } catch (SemaException ignored) {
            // The join or the first round reports an error that lasts.
        }
    }

    private void awaitExpiry(List<Info> crashed) throws InterruptedException {
        Stopwatch waited = new Stopwatch(session);
        while (true) {
            NANOSECONDS.sleep(Math.min(READ_INTERVAL, ttl - waited.elapsed()));
            long remaining = ttl - waited.elapsed();
            if (remaining <= 0 || !mustWait(read(remaining), crashed)) {
                return;
            }
        }
    }

    private List<Info> read(long limit) throws InterruptedException {
        return new Lookup(session, group, /* stale= */ false).readHolders(Math.min(limit, Timeouts.RESPONSE));
    }

    private boolean hasCrashed(Info member) {
        Duration age = Duration.between(instant(member.getCreatedAt()), instant(member.getUpdatedAt()));
        boolean isYoung = Durations.toNanos(age) < Durations.fromProto(member.getTimeout());
        ProcessTag process = ProcessTag.parse(member.getOwner());
        return isYoung && process != null && process.hasEnded(self, ProcessTag::exists);
    }

    private static boolean mustWait(List<Info> members, List<Info> crashed) {
        long silent =
                members.stream().filter(member -> isUnchanged(member, crashed)).count();
        boolean hasOthers = silent < members.size(); // or no worker would serve the free shards meanwhile
        return silent > 0 && hasOthers;
    }

    private static boolean isUnchanged(Info member, List<Info> earlier) {
        return earlier.stream()
                .filter(old -> old.getToken() == member.getToken())
                .anyMatch(old -> old.getUpdatedAt().equals(member.getUpdatedAt()));
    }

    private static Instant instant(Timestamp time) {
        return Instant.ofEpochSecond(time.getSeconds(), time.getNanos());
    }
}
