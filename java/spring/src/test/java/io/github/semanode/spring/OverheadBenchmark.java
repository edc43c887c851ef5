package io.github.semanode.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.Hold;
import io.github.semanode.JpaFence;
import io.github.semanode.NamedLock;
import io.github.semanode.Sema;
import jakarta.persistence.EntityManager;
import java.time.Duration;
import java.util.Arrays;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Prints the median time of a deposit with the annotation, and with a hand-written lock and token check. */
class OverheadBenchmark {
    private static final int CALLS = 500;

    @ParameterizedTest
    @EnumSource(names = {"JPA_POSTGRES", "JPA_MYSQL"})
    void deposit(App.Stack stack) {
        App app = App.shared(stack);
        AccountRepository accounts = app.context.getBean(AccountRepository.class);
        EntityManager entityManager = app.context.getBean(EntityManager.class);
        NamedLock lock = app.context
                .getBean(Sema.class)
                .lock("account/1")
                .waitLimit(Duration.ofSeconds(5))
                .atMost(Duration.ofMinutes(1));
        Methods.Action deposit = () -> accounts.findById(1L).orElseThrow().balance++;
        Methods.Action byHand = () -> {
            try (Hold hold = lock.acquire()) {
                app.transaction(() -> {
                    JpaFence.advance(entityManager, hold);
                    deposit.run();
                });
                hold.markDone();
            }
        };

        long[] annotated = new long[CALLS];
        long[] handWritten = new long[CALLS];
        for (int i = 0; i < 2 * CALLS; i++) { // the second half overwrites the warm-up
            annotated[i % CALLS] = time(() -> app.methods.inTransaction(1, deposit));
            handWritten[i % CALLS] = time(byHand);
        }
        assertThat(app.database.total()).isEqualTo(4 * CALLS);
        System.out.printf("%s: @Locked %.2f ms, by hand %.2f ms%n", stack, median(annotated), median(handWritten));
    }

    private static long time(Runnable call) {
        long start = System.nanoTime();
        call.run();
        return System.nanoTime() - start;
    }

    private static double median(long[] nanoseconds) {
        Arrays.sort(nanoseconds);
        return nanoseconds[nanoseconds.length / 2] / 1e6;
    }
}
