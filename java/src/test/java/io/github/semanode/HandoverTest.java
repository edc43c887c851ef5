package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** One client detaches a lock, and another renews and releases it by its token. */
class HandoverTest extends RealNodeFixture {
    @AutoClose
    private final Sema receiver = cluster.client();

    @Test
    void receiverRenewsAndReleasesALockThatOutlastsItsBlockAndClient() throws Exception {
        long token = lock.owner("run-7").call(HandoverTest::detach);
        sema.close();

        LockState.Holder holder = receiver.touchToken(name, token);
        assertThat(holder.owner()).isEqualTo("run-7");
        assertThat(receiver.get(name).holders()).containsExactly(holder);
        assertBusy(receiver.lock(name));

        assertThat(receiver.releaseToken(name, token)).isTrue();
        assertThat(receiver.get(name).holders()).isEmpty();
        assertThat(receiver.releaseToken(name, token)).isFalse();
        assertThatThrownBy(() -> receiver.touchToken(name, token)).isExactlyInstanceOf(LockLostException.class);
    }

    @Test
    void asynchronousBlockLeavesADetachedLockHeld() throws Exception {
        NamedLock.AsyncBlock<Long> block = hold -> CompletableFuture.completedFuture(detach(hold));
        long token = Background.resultOf(lock.callAsync(block, Runnable::run));
        assertThat(receiver.releaseToken(name, token)).isTrue();
    }

    @Test
    void anotherTokenNeitherRenewsNorReleases() throws Exception {
        long token = lock.call(HandoverTest::detach);
        assertThatThrownBy(() -> receiver.touchToken(name, token + 1)).isInstanceOf(LockLostException.class);
        assertThat(receiver.releaseToken(name, token + 1)).isFalse();
        assertBusy(lock);
    }

    @Test
    void releaseByTheFirstNameFreesAMultiLock() throws Exception {
        NamedLock other = sema.lock(LocalCluster.uniqueName()).permits(2);
        long token = lock.also(other).call(HandoverTest::detach);
        assertThat(receiver.get(other.name()).holders()).hasSize(1);
        assertThat(receiver.releaseToken(name, token)).isTrue();
        assertThat(receiver.get(other.name()).holders()).isEmpty();
    }

    @Test
    void lockCanBeHandedOverBeforeItsMaximumHoldTime() throws Exception {
        long token = lock.atMost(Duration.ofDays(1)).call(HandoverTest::detach);
        assertThat(receiver.touchToken(name, token).token()).isEqualTo(token);
    }

    @Test
    void renewalFailsAfterTheMaximumHoldTime() throws Exception {
        cluster.cli("acquire", name, "--ttl", "30m", "--at-most", "1s");
        long token = receiver.get(name).holders().get(0).token();
        Await.until("the node ends the renewals", () -> hasReachedMaximum(token));
        assertThat(receiver.releaseToken(name, token)).isTrue();
    }

    @Test
    void detachOfALostLockFailsAndLeavesTheNextHolderAlone() throws Exception {
        Hold hold = lock.acquire();
        hold.markDone();
        cluster.cli("release", name, "--force");
        try (Hold next = receiver.lock(name).ttl(TTL).acquire()) {
            assertThatThrownBy(hold::detach).isInstanceOf(LockLostException.class);
            hold.close();
            assertThat(receiver.touchToken(name, next.token()).token()).isEqualTo(next.token());
        }
    }

    @Test
    void revokedLockCanOnlyBeReleasedDuringItsGracePeriod() throws Exception {
        Hold hold = lock.acquire();
        hold.markDone();
        cluster.cli("revoke", name, "--grace", "30m", "--wait", "0");
        assertThatThrownBy(hold::detach).isInstanceOf(LockRevokedException.class);
        assertThatThrownBy(() -> receiver.touchToken(name, hold.token())).isInstanceOf(LockRevokedException.class);
        assertThat(receiver.releaseToken(name, hold.token())).isTrue();
    }

    @Test
    void callsWorkOnAnInterruptedThreadAndKeepItsStatus() throws Exception {
        Hold hold = lock.acquire();
        Background<Boolean> calls = Background.call(() -> {
            Thread.currentThread().interrupt();
            hold.detach();
            assertThat(receiver.touchToken(name, hold.token()).token()).isEqualTo(hold.token());
            assertThat(receiver.releaseToken(name, hold.token())).isTrue();
            return Thread.interrupted();
        });
        assertThat(calls.result()).isTrue();
    }

    @Test
    void detachFailsInAClusterThatWasCreatedAgain(@TempDir Path dir) throws Exception {
        int generation = 200; // ahead of the clock, so that both clusters grant the same tokens
        try (LocalCluster own = new LocalCluster(1);
                Sema before = own.client();
                Sema after = own.client()) {
            Path empty = dir.resolve("empty.backup");
            own.cli("snapshot", "save", empty.toString());
            own.restore(empty, generation);
            Hold old = before.lock(name).ttl(TTL).acquire();
            old.markDone();
            LockState.Holder oldHolder = before.touchToken(name, old.token());
            own.restore(empty, generation);

            try (Hold other = after.lock(name).ttl(TTL).acquire()) {
                assertThat(other.token()).isEqualTo(old.token());
                assertThatThrownBy(old::detach)
                        .isInstanceOf(LockLostException.class)
                        .hasMessageContaining("another grant");
                old.close();
                assertThat(after.touchToken(name, old.token()).createdAt()).isNotEqualTo(oldHolder.createdAt());
            }
        }
    }

    private static long detach(Hold hold) {
        hold.detach();
        return hold.token();
    }

    private boolean hasReachedMaximum(long token) {
        try {
            receiver.touchToken(name, token);
            return false;
        } catch (LockRevokedException e) {
            return e.reason() == LockRevokedException.Reason.MAXIMUM;
        }
    }
}
