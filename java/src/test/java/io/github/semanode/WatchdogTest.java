package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.internal.runtime.Loop;
import io.github.semanode.internal.runtime.Watchdog;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** A client whose loop cannot continue. The clock does not move, so no lease or wait ends by itself. */
class WatchdogTest extends VirtualTimeFixture {
    private static final String FAILED = "I/O thread has failed";

    private final Loop loop = sema.session().loop();

    @ParameterizedTest
    @EnumSource
    void failureReportsLocksAsLostButDoesNotReleaseThem(LoopFault fault) {
        Hold hold = hold(lock);
        CompletableFuture<LockLostException> loss = new CompletableFuture<>();
        hold.onLost(loss::complete);
        fault.inject(sema);
        assertThat(Background.resultOf(loss)).hasMessageContaining(FAILED);
        assertThatThrownBy(hold::check).isInstanceOf(LockLostException.class);
        assertThatThrownBy(hold::close).isInstanceOf(LockLostException.class);
        assertThat(arrived(RELEASE)).isEmpty();
    }

    @Test
    void failureInterruptsABlockAndLeavesNoInterruptBehind() {
        Background<Boolean> interrupted = Background.call(() -> {
            assertThatThrownBy(() -> lock.run(hold -> {
                        LoopFault.TIMER.inject(sema);
                        Background.parkUntilInterrupted();
                    }))
                    .isInstanceOf(LockLostException.class);
            return Thread.interrupted();
        });
        next(WAIT).grant();
        assertThat(interrupted.result()).isFalse();
    }

    @Test
    void failureEndsWaits() {
        Background<Hold> wait = Background.call(lock::acquire);
        CompletableFuture<Boolean> async = lock.callAsync(hold -> completedFuture(true), Runnable::run);
        next(WAIT, 2);
        LoopFault.TIMER.inject(sema);
        assertThat(wait.failure()).hasMessageContaining(FAILED).hasCauseInstanceOf(OutOfMemoryError.class);
        assertThat(Background.failureOf(async)).hasMessageContaining(FAILED);
        Background.run(sema::close).result();
    }

    @Test
    void failureEndsAReleaseWithoutALoss() {
        Background<Boolean> release = Background.run(hold(lock)::close);
        next(RELEASE);
        LoopFault.TIMER.inject(sema);
        release.result();
    }

    @Test
    void failureEndsAGet() {
        int before = sema.session().watchdog().size();
        Background<LockState> get = Background.call(() -> sema.get("report"));
        Await.until("the get is pending", () -> sema.session().watchdog().size() > before);
        LoopFault.TIMER.inject(sema);
        assertThat(get.failure()).hasMessageContaining(FAILED);
    }

    @Test
    void errorInAResponseFailsTheClient() {
        CompletableFuture<SemaException> failure = new CompletableFuture<>();
        Acquisition.Receiver receiver = new Acquisition.Receiver() {
            @Override
            public void granted(Hold hold) {
                LoopFault.exhaust();
            }

            @Override
            public void failed(SemaException error) {
                failure.complete(error);
            }
        };
        new Acquisition(sema.session(), hold(lock).options(), WaitLimit.DEFAULT, receiver).start();
        next(WAIT).grant();
        assertThat(Background.resultOf(failure)).hasMessageContaining(FAILED);
    }

    @Test
    void exceptionInATaskIsNoFailure() {
        Hold hold = hold(lock);
        loop.submit(() -> {
            throw new IllegalStateException("injected");
        });
        nextAt(TOUCH, INTERVAL).renew();
        hold.check();
    }

    @Test
    void finishedCallsAreNoLongerWatched() {
        Watchdog watchdog = sema.session().watchdog();
        int before = watchdog.size();
        Background<Boolean> release = Background.run(hold(lock)::close);
        next(RELEASE).release();
        release.result();
        Background<Hold> canceled = Background.call(lock::acquire);
        Background<Hold> failed = Background.call(lock::acquire);
        next(WAIT, 2);
        canceled.thread().interrupt();
        assertThat(canceled.failure()).isInstanceOf(InterruptedException.class);
        sema.session().close();
        assertThat(failed.failure()).isInstanceOf(ClientClosedException.class);
        settle();
        assertThat(watchdog.size()).isEqualTo(before);
    }
}
