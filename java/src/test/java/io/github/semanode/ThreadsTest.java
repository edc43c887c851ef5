package io.github.semanode;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class ThreadsTest extends RealNodeFixture {
    /** A thread joins the group of the thread that creates it, so this group gets those of one client. */
    private final ThreadGroup group = new ThreadGroup("client");

    @Test
    void clientHasOnlyDaemonThreadsAndNoneAfterClose() throws Exception {
        FutureTask<Sema> program = new FutureTask<>(() -> {
            Sema client = cluster.client();
            assertThat(threads()).containsExactly(Thread.currentThread());
            NamedLock used = client.lock(name).ttl(TTL);
            Background.resultOf(used.callAsync(hold -> completedFuture(true), Runnable::run));
            Await.until("the candidate leads", used.campaign(hold -> Background.sleepUntilInterrupted())::isLeader);
            return client;
        });
        Thread main = new Thread(group, program);
        main.setDaemon(false);
        main.start();
        Sema client = Background.resultOf(program);
        main.join();
        assertThat(threads()).isNotEmpty().allMatch(Thread::isDaemon);

        client.close();
        assertThat(threads()).allMatch(Thread::isDaemon);
        awaitThreadsExited();
    }

    @Test
    void failedSessionsLeaveNoThreads() {
        FutureTask<Boolean> program = new FutureTask<>(() -> {
            for (LoopFault fault : LoopFault.values()) {
                assertThat(sema.get(name).holders()).isEmpty();
                Background.resultOf(lock.callAsync(hold -> completedFuture(true), Runnable::run));
                fault.injectAndAwait(sema);
            }
            return true;
        });
        new Thread(group, program).start();
        Background.resultOf(program);
        awaitThreadsExited();
    }

    private void awaitThreadsExited() {
        // gRPC shares its own threads with the other clients of this JVM.
        Await.until(
                "the threads have exited",
                () -> threads().stream().allMatch(thread -> thread.getName().startsWith("grpc-")));
    }

    private List<Thread> threads() {
        Thread[] threads = new Thread[100];
        return Stream.of(threads).limit(group.enumerate(threads)).toList();
    }
}
