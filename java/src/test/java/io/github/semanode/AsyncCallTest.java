package io.github.semanode;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.RejectedExecutionException;
import org.junit.jupiter.api.Test;

class AsyncCallTest extends RealNodeFixture {
    private final CompletableFuture<Hold> started = new CompletableFuture<>();
    private final CompletableFuture<String> work = new CompletableFuture<>();

    @Test
    void lockIsHeldUntilTheStageCompletesOnAnotherThread() throws Exception {
        CompletableFuture<String> result = startWork();
        assertBusy(lock);
        work.complete("done");
        assertThat(Background.resultOf(result)).isEqualTo("done");
        cluster.awaitFree(name);
    }

    @Test
    void callsThatShareAThreadExcludeEachOther() {
        ExecutorService thread = Executors.newSingleThreadExecutor();
        try {
            CompletableFuture<String> earlier = lock.callAsync(this::block, thread);
            Background.resultOf(started);
            CompletableFuture<Boolean> later = lock.callAsync(hold -> completedFuture(work.isDone()), thread);
            cluster.awaitWaiters(name, 1);
            work.complete("done");
            Background.resultOf(earlier);
            assertThat(Background.resultOf(later)).isTrue();
        } finally {
            thread.shutdown();
        }
    }

    @Test
    void canceledFutureLeavesTheQueue() throws Exception {
        lock.run(hold -> {
            CompletableFuture<String> result = lock.callAsync(this::block, Runnable::run);
            cluster.awaitWaiters(name, 1);
            result.cancel(true);
            cluster.awaitWaiters(name, 0);
        });
        assertThat(started).isNotDone();
    }

    @Test
    void cancellationNotifiesARunningBlockButKeepsItsLock() throws Exception {
        startWork().cancel(true);
        assertThatThrownBy(Background.resultOf(started)::check).hasMessageContaining("canceled");
        assertBusy(lock);
        work.complete("done");
        cluster.awaitFree(name);
    }

    @Test
    void grantIsUndoneIfTheCallIsCanceledBeforeItsBlockStarts() throws Exception {
        CompletableFuture<Runnable> queued = new CompletableFuture<>();
        CompletableFuture<String> result = lock.atLeast(TTL).callAsync(this::block, queued::complete);
        Runnable task = Background.resultOf(queued);
        sema.lock(LocalCluster.uniqueName()).ttl(TTL).run(Hold::check); // acknowledges the key of the grant
        result.cancel(true);
        cluster.awaitFree(name);
        task.run();
        assertThat(started).isNotDone();
    }

    @Test
    void grantIsUndoneIfTheExecutorRejectsTheBlock() {
        CompletableFuture<String> result = lock.atLeast(TTL).callAsync(this::block, task -> {
            throw new RejectedExecutionException();
        });
        assertThat(Background.failureOf(result)).isInstanceOf(RejectedExecutionException.class);
        cluster.awaitFree(name);
    }

    @Test
    void blockDoesNotStartIfTheLockIsLostWhileTheExecutorIsBusy() {
        CompletableFuture<Runnable> queued = new CompletableFuture<>();
        CompletableFuture<String> result = lock.callAsync(this::block, queued::complete);
        Runnable task = Background.resultOf(queued);
        pauseClient();
        task.run();
        assertThat(Background.failureOf(result)).isInstanceOf(LockLostException.class);
        assertThat(started).isNotDone();
    }

    @Test
    void lossFailsTheResultOfASuccessfulStage() {
        CompletableFuture<String> result = startWork();
        pauseClient();
        work.complete("done");
        assertThat(Background.failureOf(result)).isInstanceOf(LockLostException.class);
    }

    @Test
    void lossDoesNotHideTheExceptionOfTheStage() {
        CompletableFuture<String> result = startWork();
        pauseClient();
        work.completeExceptionally(new IOException("the disk is full"));
        Throwable failure = Background.failureOf(result);
        assertThat(failure).isInstanceOf(IOException.class);
        assertThat(failure.getSuppressed()).singleElement().isInstanceOf(LockLostException.class);
    }

    @Test
    void blockThatThrowsReleasesTheLock() {
        CompletableFuture<String> result = lock.callAsync(
                hold -> {
                    throw new IOException("the disk is full");
                },
                Runnable::run);
        assertThat(Background.failureOf(result)).isInstanceOf(IOException.class);
        cluster.awaitFree(name);
    }

    @Test
    void dependentStageMayBlockOnTheClient() {
        CompletableFuture<Long> token = startWork()
                .thenApply(done -> Background.call(() -> lock.call(Hold::token)).result());
        work.complete("done");
        assertThat(Background.resultOf(token)).isPositive();
    }

    private CompletableFuture<String> startWork() {
        CompletableFuture<String> result = lock.callAsync(this::block, Runnable::run);
        Background.resultOf(started);
        return result;
    }

    private CompletableFuture<String> block(Hold hold) {
        started.complete(hold);
        return work;
    }
}
