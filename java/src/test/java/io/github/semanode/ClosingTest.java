package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;

class ClosingTest extends VirtualTimeFixture {
    @Test
    void closeFailsAndUndoesTheWaits() {
        Background<Hold> acquire = Background.call(lock::acquire);
        FakeCall wait = next(WAIT);
        Background<Boolean> close = Background.run(sema::close);
        assertThat(acquire.failure()).isInstanceOf(ClientClosedException.class);
        FakeCall undo = next(RELEASE);
        assertThat(undo.key()).isEqualTo(wait.key());
        undo.release();
        close.result();
    }

    @Test
    void closeRenewsUntilTheHolderHasReleased() {
        Hold hold = hold(lock);
        Background<Boolean> close = closeAndAwaitNotice(hold);
        nextAt(TOUCH, INTERVAL).renew();
        assertThat(arrived(RELEASE)).isEmpty();
        assertThat(close.isBlocked()).isTrue();

        Background<Boolean> release = Background.run(hold::close);
        next(RELEASE).release();
        release.result();
        close.result();
    }

    @Test
    void closeStopsRenewingAfter20SecondsButNeverReleases() {
        Hold hold = hold(lock);
        Background<Boolean> close = closeAndAwaitNotice(hold);
        nextAt(TOUCH, INTERVAL).renew();
        jumpTo(19_999);
        assertThat(close.isBlocked()).isTrue();
        jumpTo(20_000);
        close.result();
        assertThatThrownBy(hold::close).isInstanceOf(LockLostException.class).hasMessageContaining("closed");
        assertThat(arrived(RELEASE)).isEmpty();
    }

    @Test
    void closeInterruptsABlockAndReleasesAfterIt() {
        Semaphore finish = new Semaphore(0);
        CompletableFuture<Hold> started = new CompletableFuture<>();
        Background<Boolean> block = Background.run(() -> lock.run(hold -> {
            started.complete(hold);
            Background.parkUntilInterrupted();
            finish.acquireUninterruptibly();
        }));
        next(WAIT).grant();
        Background.resultOf(started);
        Background<Boolean> close = Background.run(sema::close);
        Await.until("the block is interrupted", finish::hasQueuedThreads);
        assertThat(arrived(RELEASE)).isEmpty();
        finish.release();
        next(RELEASE).release();
        block.result();
        close.result();
    }

    @Test
    void closeInsideABlockDoesNotWaitForThatBlock() {
        Background<Boolean> block = Background.run(() -> lock.run(hold -> {
            sema.session().close();
            Background.parkUntilInterrupted();
            var _ = Thread.interrupted(); // the notice of the closing would end the wait
            sema.close();
        }));
        next(WAIT).grant();
        next(RELEASE).release();
        block.result();
    }

    @Test
    void closedClientRejectsAcquires() {
        sema.close();
        sema.close();
        assertThatThrownBy(lock::acquire).isInstanceOf(ClientClosedException.class);
        assertThat(Background.failureOf(lock.callAsync(hold -> completedFuture(true), Runnable::run)))
                .isInstanceOf(ClientClosedException.class);
    }

    @Test
    void closedClientLeavesNoChannelInTheRegistryOfGrpc() {
        Background<Boolean> block = Background.run(() -> lock.run(hold -> {}));
        next(WAIT).grant();
        next(RELEASE).release();
        block.result();
        assertThat(first.clientChannels()).hasSize(1);
        sema.close();
        Await.until("the channel has terminated", () -> first.clientChannels().isEmpty());
    }

    private Background<Boolean> closeAndAwaitNotice(Hold hold) {
        CompletableFuture<LockLostException> notice = new CompletableFuture<>();
        hold.onLost(notice::complete);
        Background<Boolean> close = Background.run(sema::close);
        assertThat(Background.resultOf(notice)).hasMessageContaining("closing");
        return close;
    }
}
