package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.ACQUIRE;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;

import com.google.protobuf.Any;
import com.google.protobuf.Timestamp;
import io.github.semanode.internal.proto.AcquireResponse;
import io.github.semanode.internal.proto.Answer;
import io.github.semanode.internal.proto.Attempt;
import io.github.semanode.internal.proto.Call;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.ErrorDetail;
import io.github.semanode.internal.proto.ExchangeResponse;
import io.github.semanode.internal.proto.GetResponse;
import io.github.semanode.internal.proto.Info;
import io.github.semanode.internal.proto.Leader;
import io.github.semanode.internal.proto.ReleaseResponse;
import io.github.semanode.internal.proto.Status;
import io.github.semanode.internal.proto.TouchResponse;
import io.github.semanode.internal.proto.WaitResponse;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import java.util.function.UnaryOperator;

/** A call that a {@link FakeNode} has received, and the responses that a test can give to it. */
final class FakeCall {
    private static final AtomicLong TOKENS = new AtomicLong();
    private static final Timestamp CREATED_AT =
            Timestamp.newBuilder().setSeconds(1_000).build();

    private final Call call;
    private final FakeNode.Exchange exchange;
    private final Consumer<Answer> responder;
    private String leader = "";

    FakeCall(Call call, FakeNode.Exchange exchange) {
        this(
                call,
                exchange,
                answer -> exchange.send(ExchangeResponse.newBuilder().addAnswers(answer)));
    }

    FakeCall(Call call, FakeNode.Exchange exchange, Consumer<Answer> responder) {
        this.responder = responder;
        this.call = call;
        this.exchange = exchange;
    }

    Call request() {
        return call;
    }

    FakeNode.Exchange exchange() {
        return exchange;
    }

    FakeNode node() {
        return exchange.node();
    }

    Attempt attempt() {
        return switch (call.getRequestCase()) {
            case ACQUIRE -> call.getAcquire().getAttempt();
            case WAIT -> call.getWait().getAttempt();
            default -> call.getRelease().getAttempt();
        };
    }

    /** Returns the idempotency key in a form that tests can compare. */
    List<Object> key() {
        return List.of(attempt().getClient(), attempt().getSeq());
    }

    /** Makes the response name another node as the leader. */
    FakeCall withLeader(FakeNode node) {
        leader = node.address();
        return this;
    }

    void queue() {
        queueBehind(TOKENS.incrementAndGet());
    }

    void queueBehind(long token) {
        Info.Builder holder = info(token).setOwner("the holder");
        respond(Answer.newBuilder()
                .setWait(WaitResponse.newBuilder().setPosition(1).setHolder(holder)));
    }

    void grant() {
        grant(info -> info);
    }

    void grant(UnaryOperator<Info.Builder> change) {
        String owner =
                call.hasWait() ? call.getWait().getOwner() : call.getAcquire().getOwner();
        Info.Builder info = change.apply(info(TOKENS.incrementAndGet()).setOwner(owner));
        if (call.hasWait()) {
            respond(Answer.newBuilder().setWait(WaitResponse.newBuilder().setInfo(info)));
        } else {
            respond(Answer.newBuilder().setAcquire(AcquireResponse.newBuilder().setInfo(info)));
        }
    }

    void renew() {
        renew(info -> info);
    }

    void renew(UnaryOperator<Info.Builder> change) {
        Info.Builder info = change.apply(info(call.getTouch().getToken()));
        respond(Answer.newBuilder().setTouch(TouchResponse.newBuilder().setInfo(info)));
    }

    void release() {
        respond(Answer.newBuilder().setRelease(ReleaseResponse.newBuilder().setReleased(true)));
    }

    void describe(GetResponse.Builder state) {
        respond(Answer.newBuilder().setGet(state));
    }

    void fail(ErrorCode code) {
        ErrorDetail detail = ErrorDetail.newBuilder()
                .setCode(code)
                .setLeader(Leader.newBuilder().setGrpcAddr(leader))
                .build();
        com.google.rpc.Status status = com.google.rpc.Status.newBuilder()
                .setMessage("scripted " + code)
                .addDetails(Any.pack(detail))
                .build();
        respond(Answer.newBuilder().setError(status.toByteString()));
    }

    /** Fails the call without the details that a node adds. */
    void rejectAsProxy() {
        com.google.rpc.Status status = com.google.rpc.Status.newBuilder()
                .setCode(com.google.rpc.Code.PERMISSION_DENIED_VALUE)
                .setMessage("scripted rejection")
                .build();
        respond(Answer.newBuilder().setError(status.toByteString()));
    }

    @Override
    public String toString() {
        return call + " at " + node();
    }

    private static Info.Builder info(long token) {
        return Info.newBuilder().setStatus(Status.ACQUIRED).setToken(token).setCreatedAt(CREATED_AT);
    }

    void respond(Answer.Builder answer) {
        answer.setId(call.getId()).setLeader(leader);
        responder.accept(answer.build());
    }
}
