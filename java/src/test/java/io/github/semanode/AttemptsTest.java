package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.ACQUIRE;
import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static io.github.semanode.internal.proto.ErrorCode.ATTEMPT_FINISHED;
import static io.github.semanode.internal.proto.ErrorCode.LIMIT;
import static io.github.semanode.internal.proto.ErrorCode.OUTCOME_UNKNOWN;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.protobuf.ByteString;
import io.github.semanode.internal.proto.Attempt;
import io.github.semanode.internal.rpc.Attempts;
import io.github.semanode.internal.runtime.Clock;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

/** How the client numbers its attempts, and continues after a finished one. */
class AttemptsTest extends VirtualTimeFixture {
    private final Attempts attempts = new Attempts(new Clock(clock));

    @Test
    void numbersAreConsecutiveWhileAKeyIsOpen() {
        Attempt earlier = attempts.open().toProto(false);
        Attempt later = attempts.open().toProto(false);
        assertThat(later.getSeq()).isEqualTo(earlier.getSeq() + 1);
        assertThat(later.getLowestOpen()).isEqualTo(earlier.getSeq());
    }

    @Test
    void clientIdIsReplacedBeforeItsNumbersBecomeInexact() throws ReflectiveOperationException {
        long limit = 1L << 53;
        new KeySnapshot(ByteString.copyFromUtf8("old"), limit - (1L << 32)).restoreInto(attempts);
        for (int i = 0; i < 100; i++) {
            Attempts.Key key = attempts.open();
            assertThat(key.toProto(false).getSeq()).isLessThan(limit);
            key.close();
        }
    }

    @Test
    void concurrentAcquiresMoveToTheSameNewClientId() {
        Attempts.Key one = attempts.open();
        Attempts.Key other = attempts.open();
        attempts.retire(one);
        ByteString replacement = attempts.open().toProto(false).getClient();
        attempts.retire(other);
        assertThat(attempts.open().toProto(false).getClient()).isEqualTo(replacement);
    }

    @Test
    void finishedTryIsNotUndone() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall lost = next(ACQUIRE);
        lost.fail(OUTCOME_UNKNOWN);
        jumpTo(BACKOFF);
        FakeCall retry = next(ACQUIRE);
        assertThat(retry.key()).isEqualTo(lost.key());
        retry.fail(ATTEMPT_FINISHED);
        next(ACQUIRE).grant();
        holdOf(acquire);
        assertThat(arrived(RELEASE)).isEmpty();
    }

    @Test
    void finishedWaitIsNotUndone() {
        Background<Hold> acquire = Background.call(lock::acquire);
        FakeCall finished = next(WAIT);
        finished.queue();
        finished.fail(ATTEMPT_FINISHED);
        FakeCall successor = next(WAIT);
        successor.grant();
        holdOf(acquire);
        assertThat(arrived(RELEASE)).isEmpty();
        assertThat(successor.attempt().getLowestOpen())
                .isGreaterThan(finished.attempt().getSeq());
    }

    @Test
    void undoThatContinuesInTheBackgroundLeavesNoKeyOpen() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall lost = next(ACQUIRE);
        lost.fail(OUTCOME_UNKNOWN);
        jumpTo(BACKOFF);
        next(ACQUIRE).fail(LIMIT);
        assertThat(acquire.failure()).isInstanceOf(LimitReachedException.class);
        assertThat(next(RELEASE).key()).isEqualTo(lost.key());

        tryAcquire(lock);
        Attempt later = next(ACQUIRE).attempt();
        assertThat(later.getLowestOpen()).isEqualTo(later.getSeq());
    }

    @Test
    void onlyTheSecondFinishedAttemptOfAnAcquireChangesTheClientId() {
        List<ByteString> earlier = acquireAfterFinishedAttempts(1);
        List<ByteString> later = acquireAfterFinishedAttempts(4);
        ByteString original = earlier.get(0);
        ByteString replacement = later.get(2);
        assertThat(replacement).isNotEqualTo(original);
        assertThat(earlier).containsOnly(original);
        assertThat(later).containsExactly(original, original, replacement, replacement, replacement);
    }

    @Test
    void firstTwoFinishedAttemptsDoNotCountTowardTheLimit() {
        Background<Hold> acquire = tryAcquire(lock);
        for (int i = 0; i < 4; i++) {
            next(ACQUIRE).fail(ATTEMPT_FINISHED);
            assertThat(arrived(ACQUIRE)).hasSize(1);
        }
        next(ACQUIRE).fail(ATTEMPT_FINISHED);
        assertThat(acquire.failure()).isInstanceOf(UnavailableException.class);
    }

    /** Returns the client ID of each attempt. */
    private List<ByteString> acquireAfterFinishedAttempts(int count) {
        Background<Hold> acquire = tryAcquire(lock);
        List<ByteString> clients = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            FakeCall finished = next(ACQUIRE);
            clients.add(finished.attempt().getClient());
            finished.fail(ATTEMPT_FINISHED);
        }
        FakeCall granted = next(ACQUIRE);
        clients.add(granted.attempt().getClient());
        granted.grant();
        holdOf(acquire);
        return clients;
    }
}
