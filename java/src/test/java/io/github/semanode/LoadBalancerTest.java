package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.rpc.Connection;
import java.util.List;
import org.junit.jupiter.api.Test;

/** A client's only endpoint may be a load balancer, which forwards each connection to another node. */
class LoadBalancerTest extends VirtualTimeFixture {
    @Override
    List<String> endpoints() {
        return List.of(first.address());
    }

    @Test
    void retryUsesANewConnectionAndLeavesTheFirstTryOpen() {
        Hold hold = hold(lock);
        FakeCall slow = nextAt(TOUCH, INTERVAL);
        FakeCall retry = nextAt(TOUCH, INTERVAL + SWITCH_TIME);
        assertThat(retry.exchange().connection()).isNotEqualTo(slow.exchange().connection());
        slow.renew();
        assertHeldUntil(hold, INTERVAL + LEASE);
    }

    @Test
    void connectionsThatFailedEarlierDoNotDisplaceAnOpenTry() {
        Hold hold = hold(lock);
        Background.call(sema.lock("other")::acquire);
        for (int second = 1; second <= 8; second++) {
            next(WAIT).fail(ErrorCode.NOT_LEADER);
            jumpTo(second * 1_000L);
        }
        next(WAIT);
        runTo(INTERVAL);
        assertThat(first.traffic()).hasSize(8);

        FakeCall slow = next(TOUCH);
        runTo(INTERVAL + SWITCH_TIME);
        next(TOUCH);
        assertThat(slow.exchange().isOpen()).isTrue();
        slow.renew();
        assertHeldUntil(hold, INTERVAL + LEASE);
    }

    @Test
    void waitersOnRetiredConnectionsDoNotDisplaceARenewal() {
        Hold hold = hold(lock);
        for (int second = 1; second <= 7; second++) {
            Background.call(sema.lock("busy/" + second)::acquire);
            next(WAIT).queue();
            retireConnection(); // as new credentials do
            runTo(second * 1_000L);
        }
        runTo(INTERVAL);
        FakeCall slow = next(TOUCH);
        assertThat(first.traffic()).hasSize(8);

        runTo(INTERVAL + SWITCH_TIME);
        next(TOUCH);
        assertThat(slow.exchange().isOpen()).isTrue();
        slow.renew();
        assertHeldUntil(hold, INTERVAL + LEASE);
    }

    private void retireConnection() {
        Session session = sema.session();
        settle();
        session.loop().submit(() -> {
            Connection inUse =
                    session.cluster().pick(List.of(), false, session.loop().now());
            inUse.retire();
        });
    }
}
