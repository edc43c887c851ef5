package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.REQUEST_NOT_SET;
import static java.util.Objects.requireNonNull;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.github.semanode.internal.proto.Answer;
import io.github.semanode.internal.proto.Call;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.ExchangeRequest;
import io.github.semanode.internal.proto.ExchangeResponse;
import io.github.semanode.internal.proto.GetRequest;
import io.github.semanode.internal.proto.GetResponse;
import io.github.semanode.internal.rpc.Failure;
import io.github.semanode.internal.rpc.UnaryGet;
import io.grpc.ConnectivityState;
import io.grpc.Grpc;
import io.grpc.InternalChannelz;
import io.grpc.InternalChannelz.ChannelStats;
import io.grpc.InternalChannelz.SocketStats;
import io.grpc.InternalInstrumented;
import io.grpc.InternalLogId;
import io.grpc.InternalWithLogId;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Server;
import io.grpc.ServerCall;
import io.grpc.ServerServiceDefinition;
import io.grpc.Status;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.protobuf.ProtoUtils;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** A gRPC server on loopback that responds to probes, and passes all other calls to the test. */
final class FakeNode implements AutoCloseable {
    /** The numbers of messages that have passed one end of a connection. */
    record Traffic(long requests, long responses) {
        Traffic plus(Traffic other) {
            return new Traffic(requests + other.requests, responses + other.responses);
        }
    }

    /** One stream. Its state is guarded by the node. */
    final class Exchange extends ServerCall.Listener<ExchangeRequest> {
        private final ServerCall<ExchangeRequest, ExchangeResponse> stream;
        private long requests;
        private long responses;
        private boolean halfClosed;

        private Exchange(ServerCall<ExchangeRequest, ExchangeResponse> stream) {
            this.stream = stream;
        }

        FakeNode node() {
            return FakeNode.this;
        }

        /** Returns the client's address, which identifies the connection. */
        SocketAddress connection() {
            return requireNonNull(stream.getAttributes().get(Grpc.TRANSPORT_ATTR_REMOTE_ADDR));
        }

        boolean isOpen() {
            synchronized (FakeNode.this) {
                return exchanges.contains(this);
            }
        }

        boolean isHalfClosed() {
            synchronized (FakeNode.this) {
                return halfClosed;
            }
        }

        void send(ExchangeResponse.Builder message) {
            synchronized (FakeNode.this) {
                responses++;
                stream.sendMessage(message.build());
            }
        }

        @Override
        public void onMessage(ExchangeRequest message) {
            synchronized (FakeNode.this) {
                requests++;
                message.getCallsList().forEach(call -> receive(new FakeCall(call, this)));
            }
        }

        @Override
        public void onHalfClose() {
            synchronized (FakeNode.this) {
                halfClosed = true;
            }
        }

        @Override
        public void onCancel() {
            synchronized (FakeNode.this) {
                exchanges.remove(this);
            }
        }
    }

    /** One unary get. Its messages count as traffic of the stream that the client opened first on its connection. */
    private final class Get extends ServerCall.Listener<GetRequest> {
        private final ServerCall<GetRequest, GetResponse> call;

        Get(ServerCall<GetRequest, GetResponse> call) {
            this.call = call;
            call.request(1);
        }

        @Override
        public void onMessage(GetRequest message) {
            SocketAddress connection = call.getAttributes().get(Grpc.TRANSPORT_ATTR_REMOTE_ADDR);
            Call request = Call.newBuilder().setGet(message).build();
            synchronized (FakeNode.this) {
                Exchange exchange = exchanges.stream()
                        .filter(open -> open.connection().equals(connection))
                        .findFirst()
                        .orElseThrow();
                exchange.requests++;
                test.accept(new FakeCall(request, exchange, answer -> respond(exchange, answer)));
            }
        }

        /** Sends a message even before an error, which has none that a test could wait for. */
        private void respond(Exchange exchange, Answer answer) {
            Metadata trailers = new Metadata();
            if (answer.hasError()) {
                trailers.put(Failure.STATUS_DETAILS, answer.getError().toByteArray());
            }
            synchronized (FakeNode.this) {
                exchange.responses++;
                call.sendHeaders(new Metadata());
                call.sendMessage(answer.getGet());
                call.close(answer.hasError() ? Status.UNKNOWN : Status.OK, trailers);
            }
        }
    }

    static final MethodDescriptor<ExchangeRequest, ExchangeResponse> EXCHANGE = MethodDescriptor.newBuilder(
                    ProtoUtils.marshaller(ExchangeRequest.getDefaultInstance()),
                    ProtoUtils.marshaller(ExchangeResponse.getDefaultInstance()))
            .setType(MethodDescriptor.MethodType.BIDI_STREAMING)
            .setFullMethodName("sema.v1.Sema/Exchange")
            .build();

    /** Excludes the channels to an earlier user of this port. */
    private final long firstChannelId = InternalLogId.allocate("node", null).getId();

    private final Consumer<FakeCall> test;
    private final List<Exchange> exchanges = new ArrayList<>();
    private final Server server;
    private final String address;
    private boolean frozen;

    FakeNode(Consumer<FakeCall> test) {
        this.test = test;
        ServerServiceDefinition service = ServerServiceDefinition.builder("sema.v1.Sema")
                .addMethod(EXCHANGE, (stream, headers) -> accept(stream))
                .addMethod(UnaryGet.METHOD, (call, headers) -> new Get(call))
                .build();
        try {
            server = NettyServerBuilder.forAddress(new InetSocketAddress("127.0.0.1", 0))
                    .directExecutor()
                    .addService(service)
                    .build()
                    .start();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        address = "127.0.0.1:" + server.getPort();
    }

    String address() {
        return address;
    }

    /** Stops responding to probes. They are passed to the test like other calls. */
    synchronized void freeze() {
        frozen = true;
    }

    synchronized void thaw() {
        frozen = false;
    }

    /** Returns the traffic of each open connection. */
    synchronized Map<SocketAddress, Traffic> traffic() {
        Map<SocketAddress, Traffic> traffic = new HashMap<>();
        for (Exchange exchange : exchanges) {
            traffic.merge(exchange.connection(), new Traffic(exchange.requests, exchange.responses), Traffic::plus);
        }
        return traffic;
    }

    /** Returns the statistics that gRPC keeps for each of its channels to this node, until that has terminated. */
    List<ChannelStats> clientChannels() {
        return InternalChannelz.instance().getRootChannels(firstChannelId, Integer.MAX_VALUE).channels.stream()
                .map(channel -> Background.resultOf(channel.getStats()))
                .filter(channel -> channel.target.endsWith(address))
                .toList();
    }

    /** Reports whether no connection is being opened or closed, and no message is in transit. */
    boolean isInStepWithClient() throws InterruptedException, TimeoutException {
        Map<SocketAddress, Traffic> atClient = new HashMap<>();
        for (ChannelStats channel : clientChannels()) {
            if (channel.state == ConnectivityState.SHUTDOWN) {
                continue;
            }
            SocketStats socket = socketOf(channel);
            if (socket == null || socket.data == null) {
                return false;
            }
            atClient.put(socket.local, new Traffic(socket.data.messagesSent, socket.data.messagesReceived));
        }
        return atClient.equals(traffic());
    }

    @Override
    public void close() {
        server.shutdownNow();
    }

    @Override
    public String toString() {
        return address;
    }

    /** Returns null while the channel connects or closes. */
    private static @Nullable SocketStats socketOf(ChannelStats channel) throws InterruptedException, TimeoutException {
        if (channel.state != ConnectivityState.READY || channel.subchannels.isEmpty()) {
            return null;
        }
        InternalChannelz registry = InternalChannelz.instance();
        ChannelStats subchannel = statsOf(registry.getSubchannel(firstId(channel.subchannels)));
        if (subchannel == null || subchannel.sockets.isEmpty()) {
            return null;
        }
        return statsOf(registry.getSocket(firstId(subchannel.sockets)));
    }

    private static long firstId(List<InternalWithLogId> entries) {
        return entries.get(0).getLogId().getId();
    }

    private static <T> @Nullable T statsOf(@Nullable InternalInstrumented<T> entry)
            throws InterruptedException, TimeoutException {
        try {
            return entry == null ? null : entry.getStats().get(Await.LIMIT.toNanos(), NANOSECONDS);
        } catch (ExecutionException | RejectedExecutionException closed) {
            return null;
        }
    }

    private synchronized Exchange accept(ServerCall<ExchangeRequest, ExchangeResponse> stream) {
        Exchange exchange = new Exchange(stream);
        exchanges.add(exchange);
        stream.sendHeaders(new Metadata());
        stream.request(Integer.MAX_VALUE);
        return exchange;
    }

    private synchronized void receive(FakeCall call) {
        boolean isProbe = call.request().getRequestCase() == REQUEST_NOT_SET;
        if (isProbe && !frozen) {
            call.fail(ErrorCode.INVALID);
        } else {
            test.accept(call);
        }
    }
}
