package io.github.semanode.internal.rpc;

import com.google.protobuf.ByteString;
import io.github.semanode.internal.proto.Answer;
import io.github.semanode.internal.proto.GetRequest;
import io.github.semanode.internal.proto.GetResponse;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import io.grpc.protobuf.ProtoUtils;
import java.util.Objects;

/** Carries one try of a get as a separate gRPC call, because a node returns no holders on an Exchange stream. */
public final class UnaryGet extends ClientCall.Listener<GetResponse> {
    public static final MethodDescriptor<GetRequest, GetResponse> METHOD = MethodDescriptor.newBuilder(
                    ProtoUtils.marshaller(GetRequest.getDefaultInstance()),
                    ProtoUtils.marshaller(GetResponse.getDefaultInstance()))
            .setType(MethodDescriptor.MethodType.UNARY)
            .setFullMethodName("sema.v1.Sema/Get")
            .build();

    private static final Metadata.Key<String> LEADER = Metadata.Key.of("sema-leader", Metadata.ASCII_STRING_MARSHALLER);

    private final Cluster cluster;
    private final Try carried;
    private final ClientCall<GetRequest, GetResponse> call;
    private final Answer.Builder answer = Answer.newBuilder();
    private boolean ended;

    private UnaryGet(Cluster cluster, Try carried, ClientCall<GetRequest, GetResponse> call) {
        this.cluster = cluster;
        this.carried = carried;
        this.call = call;
    }

    /** Sends the request on the try's connection, which must be established. */
    static UnaryGet send(Cluster cluster, Try carried, GetRequest request) {
        Dialer.Link link = carried.connection().link();
        ClientCall<GetRequest, GetResponse> call = link.channel().newCall(METHOD, CallOptions.DEFAULT);
        UnaryGet get = new UnaryGet(cluster, carried, call);
        call.start(get, link.headers());
        call.request(1);
        call.sendMessage(request);
        call.halfClose();
        return get;
    }

    /** Ends the call without notifying its request. */
    void cancel() {
        if (!ended) {
            ended = true;
            call.cancel("the try has ended", null);
        }
    }

    @Override
    public void onHeaders(Metadata headers) {
        answer.setLeader(Objects.requireNonNullElse(headers.get(LEADER), ""));
    }

    @Override
    public void onMessage(GetResponse response) {
        answer.setGet(response);
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
        if (ended) {
            return;
        }
        ended = true;
        byte[] details = trailers.get(Failure.STATUS_DETAILS);
        if (details != null) {
            answer.setError(ByteString.copyFrom(details));
        } else if (!status.isOk()) {
            String cause = ConnectionErrors.describe(status);
            carried.request.tryFailed(carried, Failure.ofRejectedStream(status, trailers, cause));
            return;
        }
        cluster.firstResponse().received();
        carried.request.tryAnswered(carried, answer.build(), cluster.loop().now());
    }
}
