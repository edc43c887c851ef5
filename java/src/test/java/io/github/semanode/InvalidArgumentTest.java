package io.github.semanode;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.time.Duration;
import java.util.stream.IntStream;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;

/** The fake nodes never respond, so each error must come from the client. */
class InvalidArgumentTest extends VirtualTimeFixture {
    @Test
    void invalidNameOrOwnerIsRejected() {
        assertRejected(() -> sema.lock(""), "1 to 512 bytes");
        assertRejected(() -> sema.lock("é".repeat(257)), "not 514");
        assertRejected(() -> sema.lock("a\nb"), "control character");
        assertRejected(() -> sema.lock("a" + (char) 0xd800), "unpaired surrogate");
        assertRejected(() -> lock.also("a" + (char) 0xdc00), "unpaired surrogate");
        assertRejected(() -> lock.owner("a" + (char) 0xd800), "unpaired surrogate");
        assertRejected(() -> sema.get("a" + (char) 0xd800), "unpaired surrogate");
        assertRejected(() -> lock.also(""), "1 to 512 bytes");
        assertRejected(() -> lock.owner("x".repeat(257)), "1 to 256 bytes");
    }

    @Test
    void invalidOptionIsRejectedWhenItIsSet() {
        Duration negative = Duration.ofNanos(-1);
        assertRejected(() -> lock.ttl(Duration.ofMillis(99)), "ttl must be 100 ms to 7 days");
        assertRejected(() -> lock.ttl(Duration.ofSeconds(Long.MAX_VALUE)), "ttl must be");
        assertRejected(() -> lock.atLeast(negative), "atLeast must be");
        assertRejected(() -> lock.atMost(Duration.ZERO), "atMost must be");
        assertRejected(() -> lock.windDown(negative), "windDown must be");
        assertRejected(() -> lock.waitLimit(negative), "waitLimit must be");
        assertRejected(() -> lock.tryAcquire(negative), "wait must be");
        assertRejected(() -> lock.permits(0), "permits must be 1 to 10000");
        assertRejected(() -> lock.weight(10_001), "weight must be 1 to 10000");
        assertRejected(() -> lock.also(sema.lock("other").ttl(Duration.ofSeconds(1))), "cannot be added");
        assertRejected(() -> lock.also("other").permits(2), "set them before also");
    }

    @Test
    void invalidCombinationIsRejectedWhenTheLockIsUsed() {
        assertUnusable(lock.windDown(Duration.ofSeconds(16)), "half of the TTL");
        assertUnusable(lock.permits(2).weight(3), "only 2 permits");
        assertUnusable(lock.permits(2).shared(), "remove permits");
        assertUnusable(lock.also("report"), "occurs twice");
        assertUnusable(lock.also(names(32, 1)), "at most 32 names");
        assertUnusable(lock.also(names(5, 500)), "at most 2048 bytes");
    }

    @Test
    void electionRejectsOptionsThatContradictIt() {
        assertRejected(() -> lock.permits(2).campaign(Hold::check), "one leader");
        assertRejected(() -> lock.shared().campaign(Hold::check), "one leader");
        assertRejected(() -> lock.waitLimit(Duration.ZERO).campaign(Hold::check), "remove waitLimit");
    }

    @Test
    void lockViewRejectsAWaitLimit() {
        assertRejected(lock.waitLimit(Duration.ZERO)::asLock, "remove waitLimit");
    }

    @Test
    void nullArgumentIsNamed() {
        assertThatThrownBy(() -> sema.lock(null)).hasMessage("name");
        assertThatThrownBy(() -> lock.ttl(null)).hasMessage("ttl");
        assertThatThrownBy(() -> lock.call(null)).hasMessage("block");
        assertThatThrownBy(() ->
                        lock.callAsync(hold -> completedFuture(true), null).join())
                .hasMessage("executor");
    }

    private static String[] names(int count, int padding) {
        return IntStream.range(0, count).mapToObj(i -> "x".repeat(padding) + i).toArray(String[]::new);
    }

    private static void assertUnusable(NamedLock invalid, String reason) {
        assertRejected(invalid::asLock, reason);
        assertRejected(invalid::acquire, reason);
        assertRejected(() -> invalid.campaign(Hold::check), reason);
        assertRejected(
                () -> invalid.callAsync(hold -> completedFuture(true), Runnable::run)
                        .join(),
                reason);
    }

    private static void assertRejected(ThrowingCallable call, String reason) {
        assertThatThrownBy(call).isInstanceOf(InvalidRequestException.class).hasMessageContaining(reason);
    }
}
