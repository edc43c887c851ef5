package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static java.util.concurrent.TimeUnit.DAYS;
import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import org.junit.jupiter.api.Test;

/** The time limits that apply inside a Spring transaction. */
final class TransactionTimesTest extends VirtualTimeFixture {
    private static final long WAIT_LIMIT = 50_000;
    private static final Duration FOREVER = ChronoUnit.FOREVER.getDuration();

    private final Ledger ledger = new MemoryLedger();

    @Test
    void waitEndsAfter50SecondsAndTheErrorExplainsWhy() {
        List<Background<?>> waiters = List.of(
                startInTransaction(() -> lock.run(hold -> ledger.deposit())),
                startInTransaction(lock::acquire),
                startInTransaction(lock.shared()::acquire),
                startInTransaction(lock.ignoreTransaction()::acquire),
                startInTransaction(lock.asLock()::lock),
                startInTransaction(lock.asLock()::lockInterruptibly),
                startInTransaction(() -> SemaTransactions.holdUntilCompletion(lock)));
        next(WAIT, waiters.size()).forEach(FakeCall::queue);

        runTo(WAIT_LIMIT - 1);
        assertThat(arrived(RELEASE)).isEmpty();
        runTo(WAIT_LIMIT);
        next(RELEASE, waiters.size()).forEach(FakeCall::release);

        for (Background<?> waiter : waiters) {
            assertThat(waiter.failure())
                    .isInstanceOf(LockHeldException.class)
                    .hasMessageContainingAll("the holder", "in a transaction ends after 50 s", "waitLimit");
        }
    }

    @Test
    void errorOfAnOutageAlsoExplainsTheLimit() {
        Background<?> waiter = startInTransaction(lock::acquire);
        next(WAIT);
        runTo(WAIT_LIMIT);
        next(RELEASE).release();
        assertThat(waiter.failure()).isInstanceOf(UnavailableException.class).hasMessageContaining("ends after 50 s");
    }

    @Test
    void ownLimitReplacesTheDefault() {
        Background<?> waiter = startInTransaction(lock.waitLimit(Duration.ofSeconds(60))::acquire);
        next(WAIT).queue();
        runTo(59_999);
        assertThat(arrived(RELEASE)).isEmpty();
        runTo(60_000);
        next(RELEASE).release();
        assertThat(waiter.failure()).hasMessageEndingWith("is held by the holder");
    }

    @Test
    void infiniteLimitReplacesTheDefault() {
        startInTransaction(lock.waitLimit(FOREVER)::acquire);
        startInTransaction(lock.waitLimit(FOREVER).asLock()::lock);
        startInTransaction(() -> lock.tryAcquire(FOREVER));
        startInTransaction(() -> lock.asLock().tryLock(Long.MAX_VALUE, DAYS));
        next(WAIT, 4).forEach(FakeCall::queue);
        runTo(WAIT_LIMIT + 1_000);
        assertThat(arrived(RELEASE)).isEmpty();
    }

    @Test
    void renewalWithoutAResponseDelaysTheCommitBy5SecondsAndDoesNotFailIt() throws Exception {
        Background<?> work = startInTransaction(() -> lock.run(hold -> ledger.deposit()));
        next(WAIT).grant();
        next(TOUCH);
        runTo(4_999);
        assertThat(ledger.balance()).isZero();
        runTo(5_000);
        next(RELEASE).release();
        work.result();
        assertThat(ledger.balance()).isEqualTo(1);
    }

    private Background<?> startInTransaction(Background.Action work) {
        return Background.run(() -> ledger.inTransaction(work));
    }
}
