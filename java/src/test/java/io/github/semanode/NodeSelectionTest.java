package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.ACQUIRE;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.ExchangeResponse;
import io.github.semanode.internal.proto.Info;
import java.util.List;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Test;

class NodeSelectionTest extends VirtualTimeFixture {
    @Test
    void clientMovesToTheLeaderThatAResponseNames() {
        grantThroughFollower();
        Await.until(
                "the client has connected to the leader", () -> !third.traffic().isEmpty());
        settle();
        grantThroughFollower();
        tryAcquire(lock);
        assertThat(next(ACQUIRE).node()).isSameAs(third);
    }

    @Test
    void retryGoesToTheLeaderThatAnErrorNames() {
        tryAcquire(lock);
        next(ACQUIRE).withLeader(third).fail(ErrorCode.NOT_LEADER);
        jumpTo(BACKOFF);
        assertThat(next(ACQUIRE).node()).isSameAs(third);
    }

    @Test
    void leaderThatIsNoEndpointIsIgnored() {
        try (FakeNode other = new FakeNode(call -> {})) {
            tryAcquire(lock);
            next(ACQUIRE).withLeader(other).fail(ErrorCode.NOT_LEADER);
            jumpTo(BACKOFF);
            assertThat(next(ACQUIRE).node()).isSameAs(second);
            assertThat(other.clientChannels()).isEmpty();
        }
    }

    @Test
    void drainingNodeFinishesItsCallsAndGetsNoNewOnes() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall pending = next(ACQUIRE);
        pending.exchange().send(ExchangeResponse.newBuilder().setDraining(true));
        Await.until("the client has half-closed the stream", pending.exchange()::isHalfClosed);
        jumpTo(500);

        tryAcquire(sema.lock("other"));
        assertThat(next(ACQUIRE).node()).isSameAs(second);
        pending.grant();
        holdOf(acquire);
        Await.until(
                "the client has closed the connection", () -> first.traffic().isEmpty());
    }

    @Test
    void drainingNodeStaysAvoidedAfterItsLastResponse() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall pending = next(ACQUIRE);
        pending.exchange().send(ExchangeResponse.newBuilder().setDraining(true));
        pending.grant();
        holdOf(acquire);

        tryAcquire(sema.lock("other"));
        assertThat(next(ACQUIRE).node()).isSameAs(second);
    }

    @Test
    void grantForAnotherOwnerClosesTheConnection() {
        assertTreatedAsLost(info -> info.setOwner("another client"));
    }

    @Test
    void grantOfAnotherNameClosesTheConnection() {
        assertTreatedAsLost(info -> info.setName("other"));
    }

    @Test
    void newClientLogsOneWarningIfNoNodeResponds() {
        List.of(first, second, third).forEach(FakeNode::freeze);
        try (Warnings warnings = new Warnings(first.address() + " ")) {
            Background.call(lock::acquire);
            next(WAIT);
            runTo(2_500);
            warnings.await();
            runTo(8_000);
            assertThat(warnings.await()).singleElement().asString().startsWith("no response from any node");
        }
    }

    private void grantThroughFollower() {
        Background<Hold> acquire = tryAcquire(lock);
        next(ACQUIRE).withLeader(third).grant();
        holdOf(acquire);
    }

    private void assertTreatedAsLost(UnaryOperator<Info.Builder> change) {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall call = next(ACQUIRE);
        call.grant(change);
        settle();
        assertThat(call.exchange().isOpen()).isFalse();
        jumpTo(BACKOFF);
        FakeCall retry = next(ACQUIRE);
        assertThat(retry.key()).isEqualTo(call.key());
        retry.grant(info -> info.setToken(77));
        assertThat(holdOf(acquire).token()).isEqualTo(77);
    }
}
