package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;

class LockOptionsTest extends RealNodeFixture {
    @Test
    void semaphoreGrantsSlotsUpToItsLimit() throws Exception {
        NamedLock semaphore = lock.permits(3);
        try (Hold heavy = semaphore.weight(2).acquire();
                Hold light = semaphore.acquire()) {
            assertBusy(semaphore);
            assertThat(heavy.slots()).containsExactly(0, 1);
            assertThat(light.slots()).containsExactly(2);
            assertThat(light.fence()).startsWith(light.token() + ",");
        }
    }

    @Test
    void readersShareTheLockAndKeepAWriterWaiting() throws Exception {
        Hold reader = lock.shared().acquire();
        Hold otherReader = lock.shared().acquire();
        assertThat(reader.slots()).isEmpty();
        Background<Hold> writer = Background.call(lock::acquire);
        cluster.awaitWaiters(name, 1);
        reader.close();
        assertBusy(lock.shared());
        assertThat(writer.isBlocked()).isTrue();
        otherReader.close();
        try (Hold hold = writer.result()) {
            assertThat(hold.fence()).isEqualTo(Long.toString(hold.token()));
        }
    }

    @Test
    void multiLockTakesAllNamesOrNone() throws Exception {
        String otherName = LocalCluster.uniqueName();
        NamedLock both = lock.also(otherName).waitLimit(Duration.ZERO);
        NamedLock other = sema.lock(otherName).ttl(TTL);
        other.run(hold -> assertThatThrownBy(both::acquire)
                .isInstanceOfSatisfying(
                        LockHeldException.class, e -> assertThat(e.lockName()).contains(otherName)));
        cluster.awaitFree(name);
        cluster.awaitFree(otherName);
        both.run(hold -> {
            assertBusy(lock);
            assertBusy(other);
        });
        cluster.awaitFree(otherName);
    }

    @Test
    void eachNameOfAMultiLockHasItsOwnSlots() throws Exception {
        NamedLock semaphore = sema.lock(LocalCluster.uniqueName()).permits(2);
        NamedLock reader = sema.lock(LocalCluster.uniqueName()).shared();
        try (Hold earlier = semaphore.ttl(TTL).acquire();
                Hold hold = lock.also(semaphore).also(reader).acquire()) {
            assertThat(earlier.slots()).containsExactly(0);
            assertThat(hold.parts()).map(Hold.Part::name).containsExactly(name, semaphore.name(), reader.name());
            assertThat(hold.parts()).map(Hold.Part::slots).containsExactly(List.of(0), List.of(1), List.of());
        }
    }

    @Test
    void minimumHoldTimeOutlastsTheRelease() throws Exception {
        lock.atLeast(TTL).acquire().close();
        assertBusy(lock);
    }

    @Test
    void maximumHoldTimeStopsTheHolderBeforeTheLeaseEnds() throws Exception {
        Hold hold = lock.ttl(Duration.ofDays(1)).atMost(TTL).acquire();
        hold.check();
        pauseClient();
        assertThatThrownBy(hold::close)
                .isInstanceOfSatisfying(
                        LockRevokedException.class,
                        e -> assertThat(e.reason()).isEqualTo(LockRevokedException.Reason.MAXIMUM));
        cluster.awaitFree(name);
    }

    @Test
    void nodeAcceptsTheLargestValuesThatTheClientAccepts() throws Exception {
        Duration week = Duration.ofDays(7);
        sema.lock(name + "x".repeat(512 - name.length()))
                .owner("é".repeat(128))
                .permits(10_000)
                .weight(10_000)
                .ttl(week)
                .atLeast(week)
                .atMost(week)
                .windDown(week.dividedBy(2))
                .waitLimit(Duration.ofSeconds(Long.MAX_VALUE))
                .run(Hold::check);
    }
}
