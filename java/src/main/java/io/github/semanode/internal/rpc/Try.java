package io.github.semanode.internal.rpc;

import io.github.semanode.internal.runtime.Timeouts;
import org.jspecify.annotations.Nullable;

/** One transmission of a request to one node. */
final class Try {
    final Request request;
    final CallStream stream;
    final long id;
    /** When the try was queued. It is sent no earlier, so a lease may count from this time. */
    final long startedAt;
    /** Whether the try was handed to gRPC. Until then it cannot have had an effect. */
    boolean sent;
    /** The call that carries a get, whose stream only tracks the try. */
    @Nullable
    UnaryGet unary;

    Try(Request request, CallStream stream, long id, long startedAt) {
        this.request = request;
        this.stream = stream;
        this.id = id;
        this.startedAt = startedAt;
    }

    /** Reports whether the try has lasted so long that its node must have accepted it, however it ends. */
    boolean wasAccepted(long now) {
        return sent && now - startedAt >= Timeouts.RESPONSE;
    }

    Connection connection() {
        return stream.connection();
    }
}
