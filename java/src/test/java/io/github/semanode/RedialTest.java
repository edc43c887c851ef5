package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.ErrorCode;
import java.net.SocketAddress;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Each of several endpoints may be a load balancer. */
class RedialTest extends VirtualTimeFixture {
    @Override
    List<String> endpoints() {
        return List.of(first.address(), second.address());
    }

    @Test
    void renewalDialsOnceTheConnectionsToAllEndpointsHaveFailed() {
        hold(lock);
        FakeCall atFirst = nextAt(TOUCH, INTERVAL);
        FakeCall atSecond = nextAt(TOUCH, INTERVAL + SWITCH_TIME);
        jumpTo(INTERVAL + 3_000);
        atFirst.fail(ErrorCode.NOT_LEADER);
        FakeCall retry = nextAt(TOUCH, INTERVAL + 2 * SWITCH_TIME);
        assertThat(retry.exchange().connection())
                .isNotIn(atFirst.exchange().connection(), atSecond.exchange().connection());
    }

    @ParameterizedTest
    @EnumSource(names = {"DENIED", "UNAUTHENTICATED"})
    void rejectionsReplaceFewConnections(ErrorCode error) {
        hold(lock);
        Set<SocketAddress> connections = new HashSet<>();
        for (long time = INTERVAL; time < INTERVAL + 9_900; time += 100) {
            jumpTo(time);
            for (FakeCall call : next(TOUCH, arrived(TOUCH).size())) {
                if (call.node() == first) {
                    connections.add(call.exchange().connection());
                }
                call.fail(error);
            }
        }
        assertThat(connections).hasSize(1 + 4 + 1);
    }
}
