package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.ACQUIRE;
import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static java.time.Duration.ZERO;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.internal.proto.ErrorCode;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** A client after the failure of its loop. */
class SessionsTest extends VirtualTimeFixture {
    private static final Duration AT_MOST = Duration.ofSeconds(5);

    @ParameterizedTest
    @EnumSource
    void nextSessionRenewsOnlyItsOwnLocks(LoopFault fault) {
        Hold lost = hold(lock);
        fault.injectAndAwait(sema);
        awaitLoss(lost);

        Hold held = hold(lock);
        FakeCall renewal = nextAt(TOUCH, INTERVAL);
        assertThat(renewal.request().getTouch().getToken()).isEqualTo(held.token());
        renewal.renew();
        assertThatThrownBy(lost::close).isInstanceOf(LockLostException.class);
        assertThat(arrived(TOUCH)).isEmpty();
        assertThat(arrived(RELEASE)).isEmpty();
        held.check();
    }

    @Test
    void concurrentCallsShareOneNewSession() {
        failLoop();
        List<Background<Session>> calls =
                Stream.generate(() -> Background.call(sema::session)).limit(8).toList();
        assertThat(calls.stream().map(Background::result).toList()).containsOnly(sema.session());
    }

    @Test
    void closedClientStartsNoSession() {
        failLoop();
        sema.close();
        assertClosed();
    }

    @Test
    void failureWhileClosingStartsNoSession() {
        Hold hold = hold(lock);
        Background<Boolean> close = Background.run(sema::close);
        awaitLoss(hold);
        failLoop();
        close.result();
        assertClosed();
    }

    @Test
    void listenerOfAFailedSessionClosesTheClientWithoutWaiting() {
        Semaphore recovered = new Semaphore(0);
        CompletableFuture<Boolean> returned = new CompletableFuture<>();
        hold(lock).onLost(loss -> {
            recovered.acquireUninterruptibly();
            sema.close();
            returned.complete(true);
        });
        failLoop();
        hold(lock); // a close that waits would wait for this hold
        recovered.release();
        Background.resultOf(returned);
    }

    @Test
    void providerWorksAgainAndItsEarlierJobStaysLost() {
        SemaLockProvider provider = new SemaLockProvider(sema, "jobs/", Duration.ofSeconds(30));
        SimpleLock lost = startJob(provider);
        Session failed = LoopFault.TIMER.inject(sema);
        Await.until("the loop has exited", failed.loop().eventLoop()::isTerminated);

        startJob(provider);
        assertThat(lost.extend(AT_MOST, ZERO)).isEmpty();
        lost.unlock();
        nextAt(RELEASE, AT_MOST.toMillis()).release();
        assertThat(arrived(RELEASE)).isEmpty();
    }

    @Test
    void waitingCandidateQueuesAgain() {
        Election election = lock.campaign(hold -> Background.sleepUntilInterrupted());
        next(WAIT);
        failLoop();
        next(WAIT).grant();
        Await.until("the candidate leads", election::isLeader);
    }

    @Test
    void leaderQueuesAgainOnlyAfterItsTaskHasReturned() {
        Semaphore finish = new Semaphore(0);
        Election election = lock.campaign(hold -> finish.acquireUninterruptibly());
        next(WAIT).grant();
        Await.until("the task runs", finish::hasQueuedThreads);
        failLoop();
        Await.until("the leadership has ended", () -> !election.isLeader());
        hold(sema.lock("other"));
        assertThat(arrived(WAIT)).isEmpty();

        finish.release();
        next(WAIT).grant();
        Await.until("the candidate leads again", election::isLeader);
        finish.release();
    }

    @Test
    void endedCampaignStaysEnded() {
        Election election = lock.campaign(Hold::check);
        next(WAIT).fail(ErrorCode.INVALID);
        Throwable failure = Background.run(election::await).failure();
        failLoop();
        hold(lock);
        assertThat(arrived(WAIT)).isEmpty();
        assertThatThrownBy(election::await).isSameAs(failure);
    }

    @Test
    void repeatedFailuresLeaveNoChannelsOrConnections() {
        for (LoopFault fault : LoopFault.values()) {
            hold(lock);
            assertThat(first.clientChannels()).isNotEmpty();
            fault.injectAndAwait(sema);
            Await.until("the connection is closed", () -> first.traffic().isEmpty());
            Await.until(
                    "the channel has terminated", () -> first.clientChannels().isEmpty());
        }
    }

    private void failLoop() {
        LoopFault.TIMER.injectAndAwait(sema);
    }

    private static void awaitLoss(Hold hold) {
        Await.until("the holder is notified", () -> !hold.isHeld());
    }

    private void assertClosed() {
        assertThat(tryAcquire(lock).failure()).isInstanceOf(ClientClosedException.class);
        assertThat(Background.call(() -> sema.get("report")).failure()).isInstanceOf(ClientClosedException.class);
        Background.run(lock.campaign(Hold::check)::await).result();
    }

    private SimpleLock startJob(SemaLockProvider provider) {
        LockConfiguration job = new LockConfiguration(Instant.now(), "report", AT_MOST, ZERO);
        Background<SimpleLock> run = Background.call(() -> provider.lock(job).orElseThrow());
        next(ACQUIRE).grant();
        return run.result();
    }
}
