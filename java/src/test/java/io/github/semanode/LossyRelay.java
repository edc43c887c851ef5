package io.github.semanode;

import io.github.semanode.internal.proto.Answer;
import io.github.semanode.internal.proto.Call;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.ExchangeRequest;
import io.github.semanode.internal.proto.ExchangeResponse;
import io.github.semanode.internal.proto.ReleaseRequest;
import io.github.semanode.internal.rpc.Failure;
import io.github.semanode.internal.rpc.Request;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;

/** Forwards calls to a real node, and loses the result of every second attempt once. */
final class LossyRelay implements AutoCloseable {
    /** The keys that were reported to a client as finished. */
    final Set<List<Object>> finished = ConcurrentHashMap.newKeySet();
    /** The keys that a client has undone. */
    final Set<List<Object>> undone = ConcurrentHashMap.newKeySet();

    private final AtomicInteger firstResults = new AtomicInteger();
    private final Map<Long, Consumer<Answer>> receivers = new ConcurrentHashMap<>();
    private final FakeNode front = new FakeNode(this::forward);
    private final ManagedChannel channel;
    private final ClientCall<ExchangeRequest, ExchangeResponse> stream;
    private long lastId;

    LossyRelay(String node) {
        channel = NettyChannelBuilder.forTarget(node)
                .proxyDetector(address -> null)
                .usePlaintext()
                .build();
        stream = channel.newCall(FakeNode.EXCHANGE, CallOptions.DEFAULT);
        stream.start(new Responses(), new Metadata());
        stream.request(Integer.MAX_VALUE);
    }

    String address() {
        return front.address();
    }

    @Override
    public void close() {
        channel.shutdownNow();
        front.close();
    }

    private void forward(FakeCall call) {
        Call request = call.request();
        if (request.hasRelease() && request.getRelease().getToken() == 0) {
            undone.add(call.key());
        }
        if (request.hasAcquire() || request.hasWait()) {
            send(request.toBuilder(), answer -> respondToAttempt(call, answer));
        } else if (!request.hasCancel()) {
            send(request.toBuilder(), answer -> call.respond(answer.toBuilder()));
        }
    }

    private void respondToAttempt(FakeCall call, Answer answer) {
        boolean isFirstResult = !call.attempt().getRetry() && !Request.isQueuePosition(answer);
        if (isFirstResult && firstResults.incrementAndGet() % 2 == 0) {
            call.fail(ErrorCode.OUTCOME_UNKNOWN);
            return;
        }
        if (answer.hasError() && Failure.decode(answer.getError()).code() == ErrorCode.ATTEMPT_FINISHED) {
            finished.add(call.key());
            expireGrant(call);
        }
        call.respond(answer.toBuilder());
    }

    /** Removes any grant of a finished attempt, so that the test need not wait for its TTL. */
    private void expireGrant(FakeCall call) {
        Call request = call.request();
        String name = request.hasWait()
                ? request.getWait().getName()
                : request.getAcquire().getName();
        ReleaseRequest.Builder undo = ReleaseRequest.newBuilder().setName(name).setAttempt(call.attempt());
        send(Call.newBuilder().setRelease(undo), answer -> {});
    }

    private synchronized void send(Call.Builder call, Consumer<Answer> receiver) {
        lastId++;
        receivers.put(lastId, receiver);
        stream.sendMessage(
                ExchangeRequest.newBuilder().addCalls(call.setId(lastId)).build());
    }

    private final class Responses extends ClientCall.Listener<ExchangeResponse> {
        @Override
        public void onMessage(ExchangeResponse response) {
            for (Answer answer : response.getAnswersList()) {
                receivers.getOrDefault(answer.getId(), unknown -> {}).accept(answer);
            }
        }
    }
}
