package io.github.semanode;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.runtime.Threads;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadFactory;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/** Each test calls a client that was built with another context class loader. */
class ContextLoaderTest extends RealNodeFixture {
    private final ClassLoader callerLoader = new ClassLoader() {};
    private final CompletableFuture<ClassLoader> seen = new CompletableFuture<>();

    @AutoClose("shutdown")
    private final ExecutorService executor = Executors.newSingleThreadExecutor();

    @Test
    void leaderHasTheCallersLoader() {
        callWith(callerLoader, () -> lock.campaign(hold -> recordLoader()));
        assertThat(Background.resultOf(seen)).isSameAs(callerLoader);
    }

    @Test
    void shardTaskHasTheCallersLoader() {
        callWith(callerLoader, () -> lock.spread(List.of("0"), (shard, hold) -> recordLoader()));
        assertThat(Background.resultOf(seen)).isSameAs(callerLoader);
    }

    @Test
    void eachListenerHasTheLoaderOfItsOwnCaller() throws Exception {
        ClassLoader otherLoader = new ClassLoader() {};
        try (Hold hold = lock.acquire()) {
            CompletableFuture<ClassLoader> first = callWith(callerLoader, () -> loaderOfListener(hold));
            CompletableFuture<ClassLoader> second = callWith(otherLoader, () -> loaderOfListener(hold));
            hold.cancelWork();
            assertThat(Background.resultOf(first)).isSameAs(callerLoader);
            assertThat(Background.resultOf(second)).isSameAs(otherLoader);
        }
    }

    @Test
    void asynchronousBlockBorrowsTheExecutorsThread() {
        ClassLoader executorLoader = new ClassLoader() {};
        assertThat(loaderOfBlockOn(executorLoader)).isSameAs(callerLoader);
        assertThat(Background.resultOf(executor.submit(ContextLoaderTest::currentLoader)))
                .isSameAs(executorLoader);
    }

    @Test
    void executorKeepsALoaderThatDescendsFromTheCallers() {
        ClassLoader child = new ClassLoader(callerLoader) {};
        assertThat(loaderOfBlockOn(child)).isSameAs(child);
    }

    @Test
    void resultCompletesWithTheCallersLoader() {
        CompletableFuture<Boolean> work = new CompletableFuture<>();
        CompletableFuture<Boolean> result = callWith(callerLoader, () -> lock.callAsync(hold -> work, executor));
        var _ = result.thenRun(this::recordLoader);
        work.complete(true);
        assertThat(Background.resultOf(seen)).isSameAs(callerLoader);
    }

    @Test
    void resultFailsWithTheCallersLoader() {
        CompletableFuture<Boolean> otherWork = new CompletableFuture<>();
        var _ = lock.callAsync(hold -> otherWork, executor);
        Await.until("the lock is held", () -> !sema.get(name).holders().isEmpty());
        CompletableFuture<Boolean> result =
                callWith(callerLoader, () -> lock.callAsync(hold -> completedFuture(true), executor));
        var _ = result.whenComplete((value, error) -> recordLoader());
        sema.session().close();
        otherWork.complete(true);
        assertThat(Background.resultOf(seen)).isSameAs(callerLoader);
    }

    @Test
    void sharedThreadsKeepOnlyTheLoaderOfTheBuilder() {
        ClassLoader builderLoader = new ClassLoader() {};
        List<Thread> threads = new CopyOnWriteArrayList<>();
        ThreadFactory factory = task -> {
            Thread thread = Threads.newPlatformThread(task);
            threads.add(thread);
            return thread;
        };
        try (Sema client = callWith(builderLoader, cluster.builder().threads(factory)::build)) {
            NamedLock used = client.lock(name).ttl(TTL);
            Background.resultOf(
                    callWith(callerLoader, () -> used.callAsync(hold -> completedFuture(true), Runnable::run)));
            Await.until(
                    "the callbacks have returned",
                    () -> !client.session().threads().isCallingBack());
            assertThat(threads).extracting(Thread::getContextClassLoader).containsOnly(builderLoader);
        }
    }

    private ClassLoader loaderOfBlockOn(ClassLoader executorLoader) {
        executor.execute(() -> Thread.currentThread().setContextClassLoader(executorLoader));
        return Background.resultOf(
                callWith(callerLoader, () -> lock.callAsync(hold -> completedFuture(currentLoader()), executor)));
    }

    private void recordLoader() {
        seen.complete(currentLoader());
    }

    private static CompletableFuture<ClassLoader> loaderOfListener(Hold hold) {
        CompletableFuture<ClassLoader> loader = new CompletableFuture<>();
        hold.onLost(loss -> loader.complete(currentLoader()));
        return loader;
    }

    private static ClassLoader currentLoader() {
        return Thread.currentThread().getContextClassLoader();
    }

    private static <T> T callWith(ClassLoader loader, Callable<T> call) {
        Background<T> caller = Background.call(() -> {
            Thread.currentThread().setContextClassLoader(loader);
            return call.call();
        });
        return caller.result();
    }
}
