package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The end of the work under a lock, in an election and for a shard. */
class CleanupTest extends RealNodeFixture {
    private final CompletableFuture<Hold> started = new CompletableFuture<>();

    @AutoClose
    private final Warnings warnings = new Warnings('"' + name);

    @ParameterizedTest
    @ValueSource(strings = {"isHeld", "check"})
    void blockThatPollsIsInterruptedBeforeItsCleanup(String poll) throws Exception {
        lock.run(hold -> {
            hold.cancelWork();
            if (poll.equals("check")) {
                assertThatThrownBy(hold::check).isInstanceOf(LockLostException.class);
            } else {
                assertThat(hold.isHeld()).isFalse();
            }
            assertThat(Thread.interrupted()).isTrue();

            awaitCallbacks();
            assertThat(hold.isHeld()).isFalse();
            assertThat(Thread.interrupted()).isFalse();
        });
    }

    @Test
    void requestToStopDoesNotInterruptAViewThatPolls() {
        SemaLock view = lock.asLock().interruptOnLoss();
        view.lock();
        try {
            view.hold().cancelWork();
            assertThat(view.hold().isHeld()).isFalse();
            assertThat(Thread.interrupted()).isFalse();
        } finally {
            view.unlock();
        }
    }

    @Test
    void cleanupIsNotInterruptedByACloseOrALoss() {
        Semaphore finish = new Semaphore(0);
        CompletableFuture<Boolean> interruptedAgain = new CompletableFuture<>();
        Election election = lock.campaign(hold -> {
            try {
                work(hold);
            } finally {
                finish.acquireUninterruptibly();
                interruptedAgain.complete(Thread.interrupted());
            }
        });
        Hold hold = Background.resultOf(started);
        election.stop();
        Await.until("the cleanup runs", finish::hasQueuedThreads);
        election.stop();
        pauseClient();
        assertThat(hold.isLost()).isTrue();
        awaitCallbacks();
        finish.release();
        assertThat(Background.resultOf(interruptedAgain)).isFalse();
    }

    @ParameterizedTest
    @ValueSource(strings = {"exception", "resource", "staleToken"})
    void failedCleanupOfALeaderIsLogged(String failure) {
        Election election = lock.campaign(hold -> {
            switch (failure) {
                case "exception" -> workAndThrow(hold, new SQLException("a failure that this test expects"));
                case "staleToken" -> workAndThrow(hold, new StaleTokenException(name, 1, 2));
                default -> workWithBrokenResource(hold);
            }
        });
        Background.resultOf(started);
        election.close();
        assertThat(warnings.messages()).singleElement().asString().endsWith("the leader's task has failed");
        cluster.awaitFree(name);
    }

    @Test
    void failedCleanupAfterALossIsLoggedBesideTheLoss() {
        Election election = lock.campaign(this::workWithBrokenResource);
        Background.resultOf(started);
        pauseClient();
        Await.until("there are two warnings", () -> warnings.messages().size() >= 2);
        assertThat(warnings.messages())
                .anyMatch(message -> message.contains("leadership was lost"))
                .anyMatch(message -> message.endsWith("the leader's task has failed"));
        election.close();
    }

    @Test
    void failedCleanupOfAShardIsLogged() {
        ShardWorker worker = lock.spread(List.of("0"), (shard, hold) -> workWithBrokenResource(hold));
        Background.resultOf(started);
        worker.close();
        assertThat(warnings.messages()).containsExactly("shard \"" + name + "/shards/0\": the work has failed");
    }

    @Test
    void wrappedInterruptIsNotLogged() {
        Election election =
                lock.campaign(hold -> workAndThrow(hold, new IllegalStateException(new InterruptedException())));
        Background.resultOf(started);
        election.close();
        assertThat(warnings.messages()).isEmpty();
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void canceledAsynchronousBlockLogsOnlyAFailedCleanup(boolean fails) {
        CompletableFuture<Boolean> stage = new CompletableFuture<>();
        CompletableFuture<Boolean> result = lock.callAsync(
                hold -> {
                    started.complete(hold);
                    return stage;
                },
                Runnable::run);
        Background.resultOf(started);
        result.cancel(true);
        stage.completeExceptionally(
                fails ? new SQLException("a failure that this test expects") : new CancellationException());
        sema.close(); // waits for the release
        awaitCallbacks();
        assertThat(warnings.messages()).hasSize(fails ? 1 : 0);
    }

    @Test
    void stackOverflowOfALeaderCountsAsFailedWork() {
        AtomicInteger calls = new AtomicInteger();
        Election election = lock.campaign(hold -> overflowOnce(calls, hold));
        Background.resultOf(started);
        election.close();
        assertThat(warnings.messages()).singleElement().asString().endsWith("the leader's task has failed");
    }

    @Test
    void stackOverflowOfAShardCountsAsFailedWork() {
        AtomicInteger calls = new AtomicInteger();
        ShardWorker worker = lock.spread(List.of("0"), (shard, hold) -> overflowOnce(calls, hold));
        Background.resultOf(started);
        worker.close();
        assertThat(warnings.messages()).singleElement().asString().endsWith("the work has failed");
    }

    @Test
    void otherErrorEndsTheCampaign() {
        Error error = new NoClassDefFoundError("an error that this test expects");
        Election election = lock.campaign(hold -> {
            throw error;
        });
        assertThat(Background.run(election::await).failure()).cause().isSameAs(error);
        cluster.awaitFree(name);
    }

    private void work(Hold hold) throws InterruptedException {
        started.complete(hold);
        Background.sleepUntilInterrupted();
    }

    private void workAndThrow(Hold hold, Exception failure) throws Exception {
        started.complete(hold);
        Background.parkUntilInterrupted();
        throw failure;
    }

    private void workWithBrokenResource(Hold hold) throws Exception {
        AutoCloseable consumer = () -> {
            throw new SQLException("a failure that this test expects");
        };
        try (consumer) {
            work(hold);
        }
    }

    private void overflowOnce(AtomicInteger calls, Hold hold) throws InterruptedException {
        if (calls.incrementAndGet() == 1) {
            throw new StackOverflowError("an error that this test expects");
        }
        work(hold);
    }

    private void awaitCallbacks() {
        Await.until(
                "the callbacks have returned", () -> !sema.session().threads().isCallingBack());
    }
}
