package io.github.semanode.internal.rpc;

import io.github.semanode.internal.proto.Answer;
import io.github.semanode.internal.proto.Call;
import io.github.semanode.internal.proto.ExchangeRequest;
import io.github.semanode.internal.proto.ExchangeResponse;
import io.github.semanode.internal.runtime.Loop;
import io.github.semanode.internal.runtime.Timeouts;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import io.grpc.protobuf.ProtoUtils;
import java.io.ByteArrayInputStream;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * One Exchange stream. It batches tries into messages, delivers their responses, and probes its node while any is open.
 * A proxy may forward each stream of a connection to another node, so signs of life count only for their own stream.
 */
public final class CallStream extends ClientCall.Listener<ExchangeResponse> {
    private static final MethodDescriptor<ExchangeRequest, ExchangeResponse> EXCHANGE = MethodDescriptor.newBuilder(
                    ProtoUtils.marshaller(ExchangeRequest.getDefaultInstance()),
                    ProtoUtils.marshaller(ExchangeResponse.getDefaultInstance()))
            .setType(MethodDescriptor.MethodType.BIDI_STREAMING)
            .setFullMethodName("sema.v1.Sema/Exchange")
            .build();

    /** Keeps a message with the largest possible calls below the limit of 1 MiB. */
    private static final int CALLS_PER_MESSAGE = 256;

    private final Connection connection;
    private final Cluster cluster;
    private final Loop loop;
    private final boolean forRenewals;

    private @Nullable ClientCall<ExchangeRequest, ExchangeResponse> call;
    private final Set<Try> unsent = new LinkedHashSet<>();
    private final Map<Long, Try> sent = new HashMap<>();
    private long lastId;
    private boolean flushScheduled;
    private boolean acceptsCalls = true;
    /** The number of responses in the last message. Their callers are likely to make further calls at once. */
    private int expectedCalls;

    private boolean responded;
    /** A try has timed out, and nothing has arrived since. */
    private boolean silent;

    private long heardAt;
    private long aliveAt;
    private long probeTook = Timeouts.NEVER;
    /** When the stream last went from idle to having open tries. */
    private long busySince = Timeouts.NEVER;
    /** When each probe without a response was sent, by call ID. */
    private final Map<Long, Long> probes = new HashMap<>();

    CallStream(Connection connection, Cluster cluster, boolean forRenewals) {
        this.connection = connection;
        this.cluster = cluster;
        this.loop = cluster.loop();
        this.forRenewals = forRenewals;
    }

    /** Does the slowest part of a first call in advance, and reveals an incompatible gRPC or protobuf. */
    public static void loadClasses() {
        ExchangeRequest message =
                ExchangeRequest.newBuilder().addCalls(Call.newBuilder()).build();
        EXCHANGE.parseRequest(new ByteArrayInputStream(message.toByteArray()));
    }

    Connection connection() {
        return connection;
    }

    /** Returns when the last message arrived. */
    long heardAt() {
        return heardAt;
    }

    /**
     * Returns when the last probe that got a response was sent. Its arrival could be long after the node has frozen.
     */
    long aliveAt() {
        return aliveAt;
    }

    /** Reports whether the last response to a probe came before a waiter would have left. */
    boolean isFastEnoughForWaiters() {
        return probeTook < Timeouts.WAITER_SILENCE - Timeouts.PROBE_INTERVAL;
    }

    boolean isSilent() {
        return silent;
    }

    void setSilent(boolean isSilent) {
        silent = isSilent;
    }

    boolean isIdle() {
        return unsent.isEmpty() && sent.isEmpty();
    }

    void open(Channel channel, Metadata headers) {
        call = channel.newCall(EXCHANGE, CallOptions.DEFAULT);
        call.start(this, headers);
        call.request(Integer.MAX_VALUE); // the loop handles each message before it reads the socket again
    }

    boolean isOpen() {
        return call != null;
    }

    /** Queues a try. It is sent after the current tasks of the loop, together with the tries that those queue. */
    Try enqueue(Request request, long now) {
        Try queued = new Try(request, this, ++lastId, now);
        unsent.add(queued);
        if (!flushScheduled) {
            flushScheduled = true;
            loop.execute(this::gatherAndFlush);
        }
        if (busySince == Timeouts.NEVER) {
            busySince = now;
            loop.at(now + Timeouts.PROBE_INTERVAL, this::checkNode);
        }
        return queued;
    }

    /** Ignores any response to a try. No cancellation is needed: a repeat or an undo ends a wait at the leader. */
    void forget(Try closed) {
        if (closed.unary != null) {
            closed.unary.cancel();
        }
        if (closed.sent) {
            sent.remove(closed.id);
        } else {
            unsent.remove(closed);
        }
        connection.closeIfUnused();
    }

    /** Fails all open tries. */
    void fail(Failure failure) {
        acceptsCalls = false;
        failUnsent(failure);
        for (Try open : List.copyOf(sent.values())) {
            if (sent.containsKey(open.id)) {
                open.request.tryFailed(open, failure);
            }
        }
    }

    @Override
    public void onReady() {
        try {
            connection.established();
            flush();
        } catch (Error e) {
            loop.fail(e);
        }
    }

    @Override
    public void onMessage(ExchangeResponse message) {
        try {
            receive(message);
        } catch (Error e) {
            loop.fail(e);
        }
    }

    private void receive(ExchangeResponse message) {
        long now = loop.now();
        responded = true;
        heardAt = now;
        expectedCalls = forRenewals ? 0 : message.getAnswersCount();
        silent = false;
        cluster.firstResponse().received();
        if (message.getDraining()) {
            drain();
        }
        for (Answer answer : message.getAnswersList()) {
            Try answered = sent.get(answer.getId());
            if (answered != null) {
                answered.request.tryAnswered(answered, answer, now);
            } else if (probes.containsKey(answer.getId())) {
                aliveAt = Math.max(aliveAt, probes.remove(answer.getId()));
                probeTook = now - aliveAt;
            }
        }
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
        String cause = connection.isEstablished()
                ? ConnectionErrors.describe(status)
                : ConnectionErrors.describeHandshake(status, connection.node().endpoint());
        Failure failure = responded ? Failure.transport(cause) : Failure.ofRejectedStream(status, trailers, cause);
        if (failure.rejectsCredentials()) {
            connection.streamRejected(forRenewals, failure);
        } else {
            connection.streamEnded(failure, responded);
        }
        fail(failure);
    }

    private void drain() {
        connection.draining();
        if (call != null && acceptsCalls) {
            acceptsCalls = false;
            call.halfClose();
            failUnsent(Failure.transport("the node is shutting down"));
        }
    }

    private void failUnsent(Failure failure) {
        while (!unsent.isEmpty()) {
            Try first = unsent.iterator().next();
            first.request.tryFailed(first, failure);
        }
    }

    /** Yields once to the callers that were just woken, so that their calls share a message and a log entry. */
    @SuppressWarnings("ThreadPriorityCheck") // only the speed depends on the scheduler
    private void gatherAndFlush() {
        if (unsent.size() >= expectedCalls) {
            flush();
            return;
        }
        expectedCalls = 0;
        Thread.yield();
        loop.execute(this::flush);
    }

    private void flush() {
        flushScheduled = false;
        while (call != null && acceptsCalls && !unsent.isEmpty() && call.isReady()) {
            ExchangeRequest.Builder message = ExchangeRequest.newBuilder();
            while (!unsent.isEmpty() && message.getCallsCount() < CALLS_PER_MESSAGE) {
                sendNext(message);
            }
            if (message.getCallsCount() > 0) {
                call.sendMessage(message.build());
            }
        }
    }

    private void sendNext(ExchangeRequest.Builder message) {
        Try next = unsent.iterator().next();
        Call encoded = next.request.call().setId(next.id).build();
        unsent.remove(next);
        sent.put(next.id, next);
        next.sent = true;
        next.request.trySent(next);
        if (encoded.hasGet()) {
            next.unary = UnaryGet.send(cluster, next, encoded.getGet());
        } else {
            message.addCalls(encoded);
        }
    }

    private void checkNode() {
        cluster.checkForPause();
        long now = loop.now();
        if (isIdle()) {
            busySince = Timeouts.NEVER;
            return;
        }
        if (now - Math.max(busySince, heardAt) > Timeouts.OPEN_TRY) {
            connection.close(Failure.transport(Cluster.NO_RESPONSE));
            return;
        }
        if (!forRenewals) {
            probe(now);
        }
        loop.at(now + Timeouts.PROBE_INTERVAL, this::checkNode);
    }

    /** Sends a call without a request, which a node rejects at once. It allows HTTP/2 pings too rarely for a waiter. */
    private void probe(long now) {
        if (call == null || !acceptsCalls || !connection.isEstablished()) {
            return;
        }
        probes.values().removeIf(sentAt -> now - sentAt > Timeouts.OPEN_TRY);
        probes.put(++lastId, now);
        Call probe = Call.newBuilder().setId(lastId).build();
        call.sendMessage(ExchangeRequest.newBuilder().addCalls(probe).build());
    }
}
