package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.gson.JsonObject;
import io.github.semanode.LockState.Holder;
import java.time.Instant;
import java.util.List;
import org.junit.jupiter.api.Test;

class LockStateTest extends RealNodeFixture {
    @Test
    void freeLockHasNoHolders() throws Exception {
        assertThat(sema.get(name)).isEqualTo(new LockState(List.of(), 0));
    }

    @Test
    void mutexHasItsHolderAndWaiters() throws Exception {
        Background<Boolean> waiter;
        try (Hold hold = lock.owner("leader").acquire()) {
            waiter = Background.run(() -> lock.run(Hold::check));
            cluster.awaitWaiters(name, 1);
            JsonObject json = cluster.get(name).getAsJsonArray("holders").get(0).getAsJsonObject();
            Instant createdAt = Instant.parse(json.get("createdAt").getAsString());
            Holder expected = new Holder("leader", hold.token(), createdAt, false);
            assertThat(sema.get(name)).isEqualTo(new LockState(List.of(expected), 1));
        }
        waiter.result();
    }

    @Test
    void holdersIncludeMultiLocksAndMinimumHoldTimes() throws Exception {
        lock.shared().owner("first").atLeast(TTL).run(Hold::check);
        NamedLock multi =
                sema.lock(LocalCluster.uniqueName()).also(sema.lock(name).shared());
        LockState state = multi.ttl(TTL).owner("second").call(hold -> sema.get(name));
        assertThat(state.holders()).extracting(Holder::owner).containsExactly("first", "second");
        assertThat(state.holders()).extracting(Holder::finished).containsExactly(true, false);
    }

    @Test
    void expiredHolderIsOmitted() throws Exception {
        cluster.cli("acquire", name, "--timeout", "100ms");
        cluster.awaitFree(name);
        assertThat(sema.get(name).holders()).isEmpty();
    }

    @Test
    void invalidNameIsRejected() {
        assertThatThrownBy(() -> sema.get("a\uD800")).isInstanceOf(InvalidRequestException.class);
    }
}
