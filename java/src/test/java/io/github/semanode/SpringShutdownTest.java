package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.context.support.GenericApplicationContext;

/** Closes a Spring context while a ShedLock job runs. The TTL is so long that only a release frees the lock. */
class SpringShutdownTest {
    private final LocalCluster cluster = LocalCluster.shared();
    private final ManualClock clock = ManualClock.running();
    private final String name = LocalCluster.uniqueName();
    private final GenericApplicationContext context = new GenericApplicationContext();
    private final CompletableFuture<Void> finishJob = new CompletableFuture<>();

    @BeforeEach
    void registerBeans() {
        context.registerBean(
                "sema", Sema.class, () -> cluster.builder().clock(clock).build());
        context.registerBean(
                "provider",
                LockProvider.class,
                () -> new SemaLockProvider(context.getBean(Sema.class), "", Duration.ofHours(1)),
                bean -> bean.setDependsOn("sema"));
    }

    @AfterEach
    void closeContext() {
        finishJob.complete(null);
        context.close();
    }

    @Test
    void clientOutlivesABeanThatWaitsForItsJob() {
        CompletableFuture<Hold> started = new CompletableFuture<>();
        CompletableFuture<Boolean> heldAtDestroy = new CompletableFuture<>();
        DisposableBean scheduler = () -> {
            heldAtDestroy.complete(started.join().isHeld());
            finishJob.complete(null);
            cluster.awaitFree(name);
        };
        context.registerBean("scheduler", DisposableBean.class, () -> scheduler, bean -> bean.setDependsOn("provider"));
        context.refresh();
        started.complete(startJob());

        context.close();

        assertThat(heldAtDestroy).isCompletedWithValue(true);
        cluster.awaitFree(name);
    }

    @Test
    void closeNotifiesARunningJobAndWaitsForItsUnlock() throws Exception {
        context.refresh();
        Sema sema = context.getBean(Sema.class);
        Hold hold = startJob();
        Thread closing = new Thread(context::close);
        closing.start();

        Await.until("the job is notified", () -> !hold.isHeld());
        clock.skip(sema, Duration.ofSeconds(1));
        assertThatThrownBy(hold::check).hasMessageContaining("its client is closing");
        assertThat(cluster.get(name).get("free").getAsBoolean()).isFalse();
        assertThat(closing.isAlive()).isTrue();

        finishJob.complete(null);
        Await.until("the context is closed", () -> !closing.isAlive());
        cluster.awaitFree(name);
    }

    /** Starts a job that runs until {@link #finishJob} completes, and returns its hold. */
    private Hold startJob() {
        CompletableFuture<Hold> started = new CompletableFuture<>();
        Runnable job = () -> {
            started.complete(SemaLockProvider.currentHold(name));
            finishJob.join();
        };
        LockConfiguration config = new LockConfiguration(Instant.now(), name, Duration.ofHours(1), Duration.ZERO);
        DefaultLockingTaskExecutor executor = new DefaultLockingTaskExecutor(context.getBean(LockProvider.class));
        new Thread(() -> executor.executeWithLock(job, config)).start();
        Await.until("the job has started", started::isDone);
        return started.join();
    }
}
