package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.internal.runtime.Text;
import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

class MarkDoneTest extends RealNodeFixture {
    @AutoClose
    private final Warnings warnings = new Warnings("the work is done, but lock " + Text.quote(name));

    @Test
    void closeLogsALossThatOnlyTheReleaseFinds() throws Exception {
        try (Hold hold = lock.acquire()) {
            hold.markDone();
            assertBusy(lock);
            cluster.cli("release", name, "--force");
        }
        assertThat(warnings.await()).hasSize(1);
    }

    @Test
    void blockIsStillInterruptedButReturnsItsValue() throws Exception {
        int value = lock.call(hold -> {
            hold.markDone();
            pauseClient();
            Background.parkUntilInterrupted();
            return 7;
        });
        assertThat(value).isEqualTo(7);
        assertThat(Thread.interrupted()).isFalse();
        assertThat(warnings.await()).hasSize(1);
    }

    @Test
    void asynchronousBlockReturnsItsValueAfterAnEarlierLoss() {
        NamedLock.AsyncBlock<Integer> block = hold -> {
            pauseClient();
            hold.markDone();
            return CompletableFuture.completedFuture(7);
        };
        assertThat(lock.callAsync(block, Runnable::run))
                .succeedsWithin(Await.LIMIT)
                .isEqualTo(7);
        assertThat(warnings.await()).hasSize(1);
    }

    @Test
    void unlockLogsALoss() {
        SemaLock view = lock.asLock();
        view.lock();
        view.hold().markDone();
        pauseClient();
        view.unlock();
        assertThat(warnings.await()).hasSize(1);
    }

    @Test
    void checkStillThrows() {
        assertThatThrownBy(() -> lock.run(hold -> {
                    hold.markDone();
                    pauseClient();
                    hold.check();
                }))
                .isInstanceOf(LockLostException.class);
    }

    @Test
    void exceptionOfTheBlockPassesThrough() {
        IOException failure = new IOException("the disk is full");
        assertThatThrownBy(() -> lock.run(hold -> {
                    hold.markDone();
                    cluster.cli("release", name, "--force");
                    throw failure;
                }))
                .isSameAs(failure);
    }

    @Test
    void nextHoldIsNotDone() throws Exception {
        lock.run(Hold::markDone);
        assertThatThrownBy(() -> lock.run(hold -> pauseClient())).isInstanceOf(LockLostException.class);
    }
}
