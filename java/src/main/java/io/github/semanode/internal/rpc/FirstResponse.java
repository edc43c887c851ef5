package io.github.semanode.internal.rpc;

import static io.github.semanode.internal.runtime.Timeouts.MILLISECOND;

import io.github.semanode.internal.runtime.Loop;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.StringJoiner;

/**
 * Logs one warning if a new client gets no response from any node. Calls keep trying, so a wrong address or missing TLS
 * settings would otherwise look like a hang.
 */
public final class FirstResponse {
    // The delay consists of several steps, so that a stall of the JVM during its startup counts as only one of them.
    private static final int STEPS = 5;
    private static final long STEP = 500 * MILLISECOND;

    private final Loop loop;
    private final Map<Node, String> causes = new LinkedHashMap<>();
    private boolean settled;
    private long settledAt;

    FirstResponse(Loop loop) {
        this.loop = loop;
    }

    /** Records that a try is waiting for a connection to the node. */
    void expect(Node node) {
        if (settled) {
            return;
        }
        if (causes.isEmpty()) {
            warnAfter(STEPS);
        }
        causes.putIfAbsent(node, Cluster.NO_RESPONSE);
    }

    void failed(Node node, Failure failure) {
        if (failure.source() == Failure.Source.NODE) {
            received();
        }
        causes.replace(node, failure.message());
    }

    void received() {
        if (!settled) {
            settled = true;
            settledAt = loop.now();
        }
    }

    /** Returns when the first response arrived or the warning was logged. Until then, it returns the current time. */
    public long settledAt() {
        return settled ? settledAt : loop.now();
    }

    private void warnAfter(int steps) {
        if (settled) {
            return;
        }
        if (steps > 0) {
            loop.after(STEP, () -> warnAfter(steps - 1));
            return;
        }
        received();
        StringJoiner message = new StringJoiner(", ", "no response from any node: ", "");
        causes.forEach((node, cause) -> message.add(node + " (" + cause + ")"));
        loop.warn(message.toString());
    }
}
