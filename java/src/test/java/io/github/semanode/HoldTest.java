package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;

class HoldTest extends RealNodeFixture {
    @Test
    void anotherThreadCanCheckAndCloseAHold() throws Exception {
        Hold hold = lock.acquire();
        Background.run(hold::check).result();
        Background.run(hold::close).result();
        cluster.awaitFree(name);
        assertThatThrownBy(hold::check).isInstanceOf(NotHeldException.class);
    }

    @Test
    void secondAcquireOnTheSameThreadFindsTheLockBusy() throws Exception {
        try (Hold hold = lock.owner("first").acquire()) {
            assertBusy(lock);
            assertThatThrownBy(lock.waitLimit(Duration.ZERO)::acquire)
                    .isInstanceOfSatisfying(
                            LockHeldException.class, e -> assertThat(e.holder()).contains("first"));
            hold.check();
        }
    }

    @Test
    void secondCloseDoesNotReleaseTheNextHolder() throws Exception {
        Hold earlier = lock.acquire();
        earlier.close();
        try (Hold later = lock.acquire()) {
            earlier.close();
            assertBusy(lock);
            assertThat(later.token()).isGreaterThan(earlier.token());
        }
    }

    @Test
    void waitersAreServedInOrder() throws Exception {
        List<Integer> served = new CopyOnWriteArrayList<>();
        List<Background<Boolean>> waiters = new ArrayList<>();
        Hold hold = lock.acquire();
        for (int position : List.of(1, 2, 3, 4)) {
            waiters.add(Background.run(() -> lock.run(granted -> served.add(position))));
            cluster.awaitWaiters(name, position);
        }
        hold.close();
        waiters.forEach(Background::result);
        assertThat(served).containsExactly(1, 2, 3, 4);
    }

    @Test
    void waiterThatTimesOutLeavesTheQueue() throws Exception {
        try (Hold hold = lock.acquire()) {
            assertThat(lock.tryAcquire(Duration.ofMillis(20))).isEmpty();
            assertThat(cluster.get(name).get("waiting").getAsInt()).isZero();
            hold.check();
        }
    }

    @Test
    void interruptsThatRaceWithGrantsLeaveNoLock() {
        for (int round = 0; round < 100; round++) {
            Background<Boolean> caller = Background.run(() -> lock.acquire().close());
            LockSupport.parkNanos(round * 30_000L);
            caller.thread().interrupt();
            Await.until("the caller has exited", () -> !caller.thread().isAlive());
        }
        Background.run(() -> lock.acquire().close()).result();
    }

    @Test
    void lossDoesNotHideTheExceptionOfTheWork() {
        Throwable thrown = catchThrowable(() -> {
            try (Hold hold = lock.acquire()) {
                pauseClient();
                throw new IOException("cannot write with token " + hold.token());
            }
        });
        assertThat(thrown).isInstanceOf(IOException.class);
        assertThat(thrown.getSuppressed()).singleElement().isInstanceOf(LockLostException.class);
        assertThat(thrown.getSuppressed()[0]).hasMessageContainingAll(name, "could not be renewed");
    }

    @Test
    void closeReportsAForcedRelease() throws Exception {
        Hold hold = lock.acquire();
        cluster.cli("release", "--force", name);
        assertThatThrownBy(hold::close).isInstanceOf(LockLostException.class);
    }

    @Test
    void listenerThatIsAddedAfterTheLossIsStillNotified() throws Exception {
        Hold hold = lock.acquire();
        pauseClient();
        CompletableFuture<LockLostException> loss = new CompletableFuture<>();
        hold.onLost(loss::complete);
        assertThat(Background.resultOf(loss).lockName()).contains(name);
    }
}
