package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.internal.proto.Cutoff;
import io.github.semanode.internal.proto.CutoffReason;
import io.github.semanode.internal.runtime.Text;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/** The test's thread is the holder. Other threads drive the nodes and the clock, so that no interrupt disturbs them. */
class InterruptOnLossTest extends VirtualTimeFixture {
    private final String name = LocalCluster.uniqueName();
    private final SemaLock plain = sema.lock(name).asLock();
    private final SemaLock view = plain.interruptOnLoss();

    @AutoClose
    private final Warnings warnings = new Warnings("but lock " + Text.quote(name));

    @AfterEach
    void clearInterrupt() {
        Thread.interrupted();
    }

    @Test
    void lossInterruptsUntilTheLastUnlock() {
        acquire(view);
        view.lock();
        expireLeases();
        assertInterrupted(true);
        view.unlock();
        assertInterrupted(true);
        unlockLost(view);
        assertInterrupted(false);
        assertThat(warnings.await()).hasSize(1);
    }

    @Test
    void revocationInterrupts() {
        acquire(view);
        Cutoff.Builder revoked = Cutoff.newBuilder().setReason(CutoffReason.CUTOFF_REASON_REVOKED);
        drive(() -> nextAt(TOUCH, INTERVAL).renew(info -> info.setCutoff(revoked)));
        assertInterrupted(true);
        assertThatThrownBy(() -> release(view)).isInstanceOf(LockRevokedException.class);
        assertInterrupted(false);
    }

    @Test
    void outerInterruptingViewDecides() {
        acquire(view);
        plain.lock();
        view.unlock();
        expireLeases();
        assertInterrupted(true);
        unlockLost(plain);
        assertInterrupted(false);
    }

    @Test
    void outerPlainViewDecides() {
        acquire(plain);
        view.lock();
        expireLeases();
        assertInterrupted(false);
    }

    @Test
    void viewsUnlockInAnyOrder() {
        SemaLock earlier = sema.lock("earlier").asLock().interruptOnLoss();
        SemaLock later = sema.lock("later").ttl(Duration.ofMinutes(1)).asLock().interruptOnLoss();
        acquire(earlier);
        acquire(view);
        release(earlier);
        acquire(later);
        expireLeases();
        drive(() -> jumpTo(60_000));
        unlockLost(view);
        assertInterrupted(true);
        unlockLost(later);
        assertInterrupted(false);
    }

    @Test
    void interruptOfAViewOutlastsTheBlockThatLockedIt() {
        Background.run(() -> next(WAIT).grant());
        NamedLock.Task<RuntimeException> work = hold -> {
            acquire(view);
            expireLeases();
        };
        assertThatThrownBy(() -> lock.run(work)).isInstanceOf(LockLostException.class);
        assertInterrupted(true);
        unlockLost(view);
        assertInterrupted(false);
    }

    @Test
    void skippedUnlockLeavesNoInterrupt() {
        acquire(view);
        expireLeases();
        assertThat(view.isHeldByCurrentThread()).isFalse();
        assertInterrupted(false);

        acquire(view);
        drive(() -> jumpTo(2 * LEASE));
        assertInterrupted(true);
        unlockLost(view);
        assertInterrupted(false);
    }

    @Test
    void optionalUnlockKeepsALaterInterruptOfTheProgram() {
        acquire(view);
        expireLeases();
        assertThat(view.isHeldByCurrentThread()).isFalse();
        Thread.currentThread().interrupt();
        unlockLost(view);
        assertInterrupted(true);
    }

    @Test
    void checkInReenteredCodeKeepsTheInterruptForTheOuterCode() {
        acquire(view);
        view.lock();
        expireLeases();
        assertThat(view.isHeldByCurrentThread()).isFalse();
        view.unlock();
        assertInterrupted(true);
        unlockLost(view);
    }

    @Test
    void unlockKeepsAnEarlierInterruptOfTheProgram() {
        acquire(view);
        Thread.currentThread().interrupt();
        clock.advance(LEASE);
        assertThat(view.hold().isHeld()).isFalse();
        while (sema.session().threads().isCallingBack()) {
            Thread.onSpinWait(); // a blocking wait would clear the status for its duration
        }
        unlockLost(view);
        assertInterrupted(true);
    }

    @Test
    void lossThatTheUnlockDetectsLeavesNoInterrupt() {
        acquire(view);
        clock.advance(LEASE);
        unlockLost(view);
        drive(this::settle);
        assertInterrupted(false);
    }

    @Test
    void closeInterruptsOnlyWhenTheRenewalsStop() {
        acquire(view);
        drive(() -> {
            sema.session().close();
            nextAt(TOUCH, INTERVAL).renew();
            jumpTo(19_999);
        });
        assertInterrupted(false);
        drive(() -> jumpTo(20_000));
        assertInterrupted(true);
        unlockLost(view);
        assertInterrupted(false);
        assertThat(warnings.await()).singleElement().asString().contains("is no longer renewed");
    }

    @Test
    void plainViewLogsItsLossOnceBeforeTheUnlock() {
        acquire(plain);
        plain.lock();
        expireLeases();
        assertInterrupted(false);
        assertThat(warnings.await()).singleElement().asString().contains("could not be renewed in time");
        plain.hold().markDone();
        plain.unlock();
        plain.unlock();
        assertThat(warnings.await()).hasSize(1);
    }

    private void acquire(SemaLock wanted) {
        Background.run(() -> next(WAIT).grant());
        wanted.lock();
    }

    private void release(SemaLock held) {
        Background.run(() -> next(RELEASE).release());
        held.unlock();
    }

    private void expireLeases() {
        drive(() -> jumpTo(LEASE));
    }

    /** Runs a step on another thread, and waits for all interrupts and log messages that result from it. */
    private void drive(Runnable step) {
        Runnable completeStep = () -> {
            step.run();
            settle();
            Await.until(
                    "the callbacks have run", () -> !sema.session().threads().isCallingBack());
        };
        CompletableFuture.runAsync(completeStep, task -> Background.run(task::run))
                .join();
    }

    private static void unlockLost(SemaLock lost) {
        assertThatThrownBy(lost::unlock).isInstanceOf(LockLostException.class);
    }

    private static void assertInterrupted(boolean expected) {
        assertThat(Thread.currentThread().isInterrupted())
                .as("interrupt status")
                .isEqualTo(expected);
    }
}
