package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Flow;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;

class BlockTest extends RealNodeFixture {
    @Test
    void blockRunsOnTheCallersThreadUnderTheLock() throws Exception {
        Thread thread = lock.call(hold -> {
            assertBusy(lock);
            return Thread.currentThread();
        });
        assertThat(thread).isSameAs(Thread.currentThread());
        cluster.awaitFree(name);
    }

    @Test
    void checkedExceptionPassesThroughAndReleasesTheLock() {
        IOException failure = new IOException("the disk is full");
        assertThatThrownBy(() -> lock.run(hold -> {
                    throw failure;
                }))
                .isSameAs(failure);
        cluster.awaitFree(name);
    }

    @Test
    void lossInterruptsTheBlock() {
        Throwable thrown = catchThrowable(() -> lock.run(hold -> {
            pauseClient();
            Background.sleepUntilInterrupted();
        }));
        assertThat(thrown).isInstanceOf(LockLostException.class);
        assertThat(thrown.getSuppressed()).singleElement().isInstanceOf(InterruptedException.class);
    }

    @Test
    void interruptOfALossDoesNotOutlastTheBlock() {
        assertThatThrownBy(() -> lock.run(this::loseAndKeepInterrupt)).isInstanceOf(LockLostException.class);
        assertThat(Thread.interrupted()).isFalse();
    }

    @Test
    void interruptByTheProgramPassesThrough() {
        assertThatThrownBy(() -> lock.run(hold -> {
                    Thread.currentThread().interrupt();
                    Background.sleepUntilInterrupted();
                }))
                .isInstanceOf(InterruptedException.class);
        cluster.awaitFree(name);
    }

    @Test
    void lossOfTheOuterLockStillInterruptsAfterAnInnerBlock() {
        NamedLock inner = sema.lock(LocalCluster.uniqueName()).ttl(Duration.ofDays(1));
        AtomicBoolean interrupted = new AtomicBoolean();
        assertThatThrownBy(() -> lock.run(hold -> {
                    inner.run(this::loseAndKeepInterrupt);
                    interrupted.set(Thread.currentThread().isInterrupted());
                }))
                .isInstanceOf(LockLostException.class);
        assertThat(interrupted).isTrue();
        assertThat(Thread.interrupted()).isFalse();
    }

    @Test
    void lossOfAnInnerLockDoesNotInterruptTheOuterBlock() throws Exception {
        sema.lock(LocalCluster.uniqueName()).ttl(Duration.ofDays(1)).run(hold -> {
            assertThatThrownBy(() -> lock.run(this::loseAndKeepInterrupt)).isInstanceOf(LockLostException.class);
            assertThat(Thread.interrupted()).isFalse();
        });
    }

    @Test
    void blockMustNotReturnUnfinishedWork() throws Exception {
        CompletableFuture<String> work = new CompletableFuture<>();
        for (Object unfinished : List.of(work, work.minimalCompletionStage(), new FutureTask<>(() -> 1))) {
            assertThatThrownBy(() -> lock.call(hold -> unfinished))
                    .isInstanceOf(InvalidRequestException.class)
                    .hasMessageContaining("use callAsync");
        }
        work.complete("done");
        CompletableFuture<String> finished = lock.call(hold -> work);
        assertThat(finished).isSameAs(work);
    }

    @Test
    void blockMustNotReturnAPublisher() throws Exception {
        Flow.Publisher<String> flow = subscriber -> {};
        for (Object publisher : List.of(Mono.just(1), Flux.range(0, 3).map(String::valueOf), flow)) {
            assertThatThrownBy(() -> lock.call(hold -> publisher))
                    .isInstanceOf(InvalidRequestException.class)
                    .hasMessageContainingAll("reactive publisher", "use callAsync");
        }
        List<Integer> finished =
                lock.call(hold -> Flux.range(0, 2).collectList().block());
        assertThat(finished).containsExactly(0, 1);
    }

    @Test
    void blockThatWouldWaitForItselfIsRejected() {
        Background<Boolean> nested = Background.run(() -> lock.run(outer -> lock.run(Hold::check)));
        assertThat(nested.failure()).isInstanceOf(InvalidRequestException.class).hasMessageContaining("for itself");
    }

    @Test
    void nestedBlocksMayShareASemaphore() throws Exception {
        NamedLock semaphore = lock.permits(2);
        semaphore.run(outer -> semaphore.run(Hold::check));
    }

    private void loseAndKeepInterrupt(Hold unused) {
        pauseClient();
        Background.parkUntilInterrupted();
    }
}
