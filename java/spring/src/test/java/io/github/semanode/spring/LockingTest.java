package io.github.semanode.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.fail;

import io.github.semanode.Hold;
import io.github.semanode.LockHeldException;
import io.github.semanode.LockLostException;
import io.github.semanode.Sema;
import io.github.semanode.SemaException;
import io.github.semanode.SemaTestNode;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Tag;
import java.io.IOException;
import java.time.DayOfWeek;
import java.time.LocalDate;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Date;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.jdbc.autoconfigure.DataSourceAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.resilience.annotation.EnableResilientMethods;
import org.springframework.resilience.annotation.Retryable;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;

/** The annotation in an application without a database, whose test only declares a node. */
@SpringBootTest(
        classes = LockingTest.Main.class,
        properties = {"app.prefix=shop/", "sema.endpoints=ignored.invalid", "spring.threads.virtual.enabled=true"})
class LockingTest {
    @EnableAutoConfiguration(exclude = DataSourceAutoConfiguration.class)
    @EnableAsync
    @EnableResilientMethods
    @Import(Orders.class)
    static class Main {
        @Bean
        SemaTestNode node() {
            return SemaTestNode.start();
        }
    }

    static class Orders {
        @Locked(value = "${app.prefix}order/#{#key}", fence = false)
        public String name(Object key) {
            return Locks.current().name();
        }

        @Locked(value = "#{'order/' + #key}", fence = false)
        public String concatenated(Object key) {
            return Locks.current().name();
        }

        @Locked(value = "order/#{#kye}", fence = false)
        public void misspelled(long key) {}

        @Locked(value = "#{#name}", fence = false, waitLimit = "0")
        public void run(String name, Methods.Action work) throws Exception {
            work.execute();
        }

        @Locked(
                value = {"#{#first}", "#{#second}"},
                fence = false,
                waitLimit = "0")
        public void both(String first, String second, Methods.Action work) throws Exception {
            work.execute();
        }

        @Locked(value = "item/#{#keys}/stock", fence = false)
        public void all(Collection<?> keys, Methods.Action work) throws Exception {
            work.execute();
        }

        @Locked(value = "short", fence = false, atMost = "5s")
        public void limited(Methods.Action work) throws Exception {
            work.execute();
        }

        @Async
        @Locked(value = "later", fence = false)
        public CompletableFuture<Boolean> later() {
            return CompletableFuture.completedFuture(Locks.current().isHeld());
        }

        @Retryable(delay = 1)
        @Locked(value = "retried", fence = false)
        public void failOnce(List<Long> tokens) {
            tokens.add(Locks.current().token());
            if (tokens.size() == 1) {
                throw new IllegalStateException();
            }
        }
    }

    @Autowired
    Orders orders;

    @Autowired
    Sema sema;

    @Autowired
    MeterRegistry meters;

    @Test
    void buildsNamesFromStableKeys() {
        UUID id = UUID.randomUUID();
        assertThat(Stream.of("#{1+1}", 7, 7L, id, LocalDate.of(2030, 1, 2), DayOfWeek.MONDAY)
                        .map(orders::name))
                .map(name -> name.replace("shop/order/", ""))
                .containsExactly("#{1+1}", "7", "7", id.toString(), "2030-01-02", "MONDAY");
        assertThat(orders.concatenated(7)).isEqualTo("order/7");
    }

    @Test
    @SuppressWarnings("JavaUtilDate")
    void rejectsAKeyWithoutStableText() {
        for (Object key : new Object[] {null, "", new Account(), 1.0, new Date()}) {
            assertThatThrownBy(() -> orders.name(key))
                    .isInstanceOf(IllegalArgumentException.class)
                    .hasMessageContaining("shop/order/#{#key}");
        }
        assertThatThrownBy(() -> orders.misspelled(1)).hasMessageContaining("spelling");
    }

    @Test
    void rejectsSuchAKeyInsideAnExpression() {
        assertThatThrownBy(() -> orders.concatenated(null)).hasMessageContaining("a key is null");
        assertThatThrownBy(() -> orders.concatenated(new Account())).hasMessageContaining("no stable text");
    }

    @Test
    void collectionFormsOneMultiLock() throws Exception {
        orders.all(List.of(2, 1, 2), () -> {
            for (String name : List.of("item/1/stock", "item/2/stock")) {
                assertThat(sema.get(name).holders()).hasSize(1);
                Hold outer = Locks.current();
                orders.run(name, () -> assertThat(Locks.current()).isSameAs(outer));
            }
        });
        orders.all(IntStream.range(0, 32).boxed().toList(), () -> {});
    }

    @Test
    void rejectsAnInvalidCollectionBeforeTheMethod() {
        Methods.Action work = () -> fail("the method ran");
        assertThatThrownBy(() -> orders.all(List.of(), work)).hasMessageContaining("collection of keys is empty");
        assertThatThrownBy(() -> orders.all(Arrays.asList(1, null), work)).hasMessageContaining("a key is null");
        assertThatThrownBy(() -> orders.all(List.of(List.of(1)), work)).hasMessageContaining("no stable text");
        assertThatThrownBy(() -> orders.all(IntStream.range(0, 33).boxed().toList(), work))
                .hasMessageContaining("at most 32 names");
        List<String> longKeys =
                IntStream.range(0, 32).mapToObj(i -> "k".repeat(64) + i).toList();
        assertThatThrownBy(() -> orders.all(longKeys, work)).hasMessageContaining("2048");
        assertThatThrownBy(() -> orders.concatenated(List.of(1))).hasMessageContaining("no stable text");
    }

    @Test
    void busyLockRejectsTheCall() throws Exception {
        try (Hold hold = sema.lock("busy").acquire()) {
            assertThatThrownBy(() -> orders.run("busy", () -> {})).isInstanceOf(LockHeldException.class);
            assertThatThrownBy(() -> orders.both("free", "busy", () -> {})).isInstanceOf(LockHeldException.class);
        }
    }

    @Test
    void failedMethodReleasesItsLock() throws Exception {
        IOException failure = new IOException();
        assertThatThrownBy(() -> orders.run("failing", () -> {
                    throw failure;
                }))
                .isSameAs(failure);
        assertThat(sema.get("failing").holders()).isEmpty();
    }

    @Test
    void innerMethodAcquiresOnlyTheNamesThatAreMissing() throws Exception {
        orders.run("a", () -> {
            Hold outer = Locks.current();
            orders.both("a", "b", () -> {
                assertThat(Locks.current().name()).isEqualTo("b");
                orders.both("a", "a", () -> assertThat(Locks.current()).isSameAs(outer));
            });
            assertThat(sema.get("a").holders()).hasSize(1);
            assertThat(sema.get("b").holders()).isEmpty();
        });
        assertThatThrownBy(Locks::current).hasMessageContaining("no @Locked method");
    }

    @Test
    void lossDoesNotInterruptAVirtualThread() throws Exception {
        FutureTask<Boolean> wasInterrupted = new FutureTask<>(() -> {
            orders.limited(() -> {
                CountDownLatch lost = new CountDownLatch(1);
                Locks.current().onLost(_ -> lost.countDown());
                lost.await();
                assertThatThrownBy(Locks.current()::check).isInstanceOf(LockLostException.class);
            });
            return Thread.interrupted();
        });
        Thread.startVirtualThread(wasInterrupted);
        assertThat(wasInterrupted.get()).isFalse();
    }

    @Test
    void interruptedCallKeepsItsStatus() {
        Thread.currentThread().interrupt();
        assertThatThrownBy(() -> orders.name(1)).isInstanceOf(SemaException.class);
        assertThat(Thread.interrupted()).isTrue();
    }

    @Test
    void asyncMethodLocksOnItsOwnThread() {
        assertThat(orders.later().join()).isTrue();
    }

    @Test
    void retryLocksAgain() {
        List<Long> tokens = new ArrayList<>();
        orders.failOnce(tokens);
        assertThat(tokens).hasSize(2).doesNotHaveDuplicates();
    }

    @Test
    void observationsHaveTheTemplateAndNotTheName() {
        orders.name("secret");
        for (String observation : List.of("sema.lock", "sema.lock.wait")) {
            var timer = meters.get(observation)
                    .tag("lock", "${app.prefix}order/#{#key}")
                    .tag("error", "none");
            assertThat(timer.timer().count()).isPositive();
        }
        Stream<Tag> tags = meters.getMeters().stream().flatMap(meter -> meter.getId().getTags().stream());
        assertThat(tags.map(Objects::toString)).noneMatch(tag -> tag.contains("secret"));
    }
}
