package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.ACQUIRE;
import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The patience of a try after a stall of the cluster has raised it to the whole limit of the call. */
class FrozenNodeTest extends VirtualTimeFixture {
    private static final long STALL = 4_000;
    private static final long MAX_SILENCE = 5_000;

    @BeforeEach
    void stall() {
        Background<Hold> acquire = tryAcquire(sema.lock("earlier").ttl(RealNodeFixture.TTL));
        FakeCall slow = next(ACQUIRE);
        runTo(STALL);
        slow.grant();
        holdOf(acquire);
        next(ACQUIRE, arrived(ACQUIRE).size()); // the repetitions at other nodes
    }

    @Test
    void tryLeavesAFrozenNodeInTime() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeNode frozen = next(ACQUIRE).node();
        frozen.freeze();
        runTo(STALL + MAX_SILENCE - 1);
        FakeCall retry = nextAt(ACQUIRE, STALL + MAX_SILENCE);
        assertThat(retry.node()).isNotSameAs(frozen);
        retry.grant();
        holdOf(acquire);
    }

    @Test
    void tryStaysAtASlowNodeThatRespondsToProbes() {
        Background<Hold> acquire = tryAcquire(lock);
        FakeCall slow = next(ACQUIRE);
        runTo(STALL + 9_000);
        assertThat(arrived(ACQUIRE)).isEmpty();
        slow.grant();
        holdOf(acquire);
    }
}
