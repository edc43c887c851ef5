package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.runtime.Clock;
import io.github.semanode.internal.runtime.Interrupt;
import io.github.semanode.internal.runtime.Timeouts;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** The order of a lease's interrupt and its listeners. The test runs the callbacks itself, on one thread. */
class InterruptOrderTest {
    private final List<Runnable> callbacks = new ArrayList<>();
    private final Lease lease = new Lease("a", new Clock(ManualClock.stopped()), callbacks::add, Timeouts.NEVER);
    private final List<String> events = new ArrayList<>();

    @ParameterizedTest
    @EnumSource
    void callbackOfTheInterruptIsTheFirst(Interrupt.Trigger trigger) {
        lose(trigger);
        callbacks.get(0).run();
        assertThat(events).containsExactly("interrupt");

        callbacks.get(1).run();
        assertThat(events).containsExactly("interrupt", "listener");
    }

    @ParameterizedTest
    @EnumSource
    void listenerDeliversAnInterruptWhoseCallbackIsLate(Interrupt.Trigger trigger) {
        lose(trigger);
        callbacks.get(1).run();
        assertThat(events).containsExactly("interrupt", "listener");
    }

    private void lose(Interrupt.Trigger trigger) {
        lease.setInterrupt(new Interrupt(trigger, () -> events.add("interrupt")));
        lease.onStop(loss -> events.add("listener"));
        lease.end(Loss.LAPSED);
    }
}
