package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.Call.RequestCase;
import io.github.semanode.internal.runtime.Loop;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.AfterEach;

/**
 * A client of three fake nodes, whose clock moves only when the test moves it, and never while a message is in transit.
 * Times are milliseconds since the start of the test.
 */
abstract class VirtualTimeFixture {
    // The times of a lock with the default TTL of 30 s.
    static final long LEASE = 26_680;
    static final long INTERVAL = 10_000;
    static final long SWITCH_TIME = 2_000;

    /** The longest pause before the first retry. */
    static final long BACKOFF = 25;

    /** More than the longest chain of tasks between a timer or a response and the write that follows from it. */
    private static final int TURNS = 10;

    private final Queue<FakeCall> calls = new ConcurrentLinkedQueue<>();
    private long now;

    final FakeNode first = new FakeNode(calls::add);
    final FakeNode second = new FakeNode(calls::add);
    final FakeNode third = new FakeNode(calls::add);
    private final List<FakeNode> nodes = List.of(first, second, third);

    final ManualClock clock = ManualClock.stopped();
    final Sema sema = newClient();
    final NamedLock lock = sema.lock("report");
    private final List<Hold> holds = new ArrayList<>();

    /** Ends whatever the test has left open. */
    @AfterEach
    final void closeClientAndNodes() {
        holds.forEach(hold -> hold.release(loss -> {}));
        sema.session().close();
        Await.until("the client has closed", () -> {
            runLoop();
            clock.advance(30_000);
            return hasLoopStopped();
        });
        nodes.forEach(FakeNode::close);
    }

    /** Returns the client's endpoints. It is called before the fields of a subclass are set. */
    List<String> endpoints() {
        return nodes.stream().map(FakeNode::address).toList();
    }

    /** Returns the client's other settings. It is also called before the fields of a subclass are set. */
    Sema.Builder builder() {
        return Sema.builder();
    }

    /** Acquires a lock without any delay. */
    final Hold hold(NamedLock wanted) {
        Background<Hold> acquire = Background.call(wanted::acquire);
        next(WAIT).grant();
        return holdOf(acquire);
    }

    final Hold holdOf(Background<Hold> acquire) {
        Hold hold = acquire.result();
        holds.add(hold);
        return hold;
    }

    /** Starts an acquire that does not queue. */
    final Background<Hold> tryAcquire(NamedLock wanted) {
        return Background.call(() -> wanted.tryAcquire().orElseThrow());
    }

    /** Waits for the oldest call of a kind that the test has not taken yet. The clock does not move meanwhile. */
    final FakeCall next(RequestCase kind) {
        return next(kind, 1).get(0);
    }

    final List<FakeCall> next(RequestCase kind, int count) {
        Await.until(
                count + " " + kind + " call(s) have arrived",
                () -> arrived(kind).size() >= count);
        List<FakeCall> taken = arrived(kind).subList(0, count);
        calls.removeAll(Set.copyOf(taken));
        return taken;
    }

    /** Returns the calls of a kind that the test has not taken yet. */
    final List<FakeCall> arrived(RequestCase kind) {
        settle();
        return calls.stream()
                .filter(call -> call.request().getRequestCase() == kind)
                .toList();
    }

    /** Moves the clock in one step, and runs the timers that are then due. */
    final void jumpTo(long time) {
        settle();
        clock.advance(time - now);
        now = time;
        settle();
    }

    /** Moves the clock in steps, so that the client sends its probes on time. */
    final void runTo(long time) {
        while (now < time) {
            jumpTo(Math.min(time, now - now % 500 + 500));
        }
    }

    /** Moves the clock to the given time, which must be exactly when the holder has to stop. */
    final void assertHeldUntil(Hold hold, long time) {
        jumpTo(time - 1);
        assertThat(hold.isHeld()).as("held at %d ms", time - 1).isTrue();
        jumpTo(time);
        assertThat(hold.isHeld()).as("held at %d ms", time).isFalse();
    }

    /** Moves the clock to the given time, at which a call must arrive that had not arrived before. */
    final FakeCall nextAt(RequestCase kind, long time) {
        jumpTo(time - 1);
        assertThat(arrived(kind)).as("calls before %d ms", time).isEmpty();
        jumpTo(time);
        return next(kind);
    }

    /** Waits until the client and the nodes have handled all messages and all timers that are due. */
    final void settle() {
        Await.until("no message is in transit", () -> {
            List<?> before = traffic();
            boolean delivered = isQuiet();
            boolean handled = delivered && isQuiet(); // the loop runs again, and may send more
            return handled && traffic().equals(before);
        });
    }

    private Sema newClient() {
        Sema.Builder builder = builder().clock(clock);
        builder.given().environment = name -> null;
        return builder.endpoints(endpoints()).build();
    }

    private List<?> traffic() {
        return nodes.stream().map(FakeNode::traffic).toList();
    }

    private boolean isQuiet() throws InterruptedException, TimeoutException {
        runLoop();
        if (hasLoopStopped()) {
            return nodes.stream().allMatch(node -> node.traffic().isEmpty());
        }
        if (sema.session().threads().isConnecting()) {
            return false;
        }
        return first.isInStepWithClient() && second.isInStepWithClient() && third.isInStepWithClient();
    }

    private boolean hasLoopStopped() {
        return sema.session().loop().eventLoop().isShuttingDown();
    }

    private void runLoop() {
        CountDownLatch turns = new CountDownLatch(TURNS);
        Loop loop = sema.session().loop();
        loop.submit(() -> runTurn(loop, turns));
        Await.until("the loop has run", () -> loop.eventLoop().isShuttingDown() || turns.await(20, MILLISECONDS));
    }

    private static void runTurn(Loop loop, CountDownLatch turns) {
        loop.runTimers();
        turns.countDown();
        if (turns.getCount() > 0) {
            loop.execute(() -> runTurn(loop, turns));
        }
    }
}
