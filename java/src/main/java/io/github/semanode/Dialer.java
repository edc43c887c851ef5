package io.github.semanode;

import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import io.grpc.netty.shaded.io.netty.channel.socket.nio.NioSocketChannel;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.Arrays;
import java.util.Comparator;
import java.util.concurrent.Executor;
import org.jspecify.annotations.Nullable;

/** Creates the gRPC channel of a {@link Connection}. It is safe for concurrent use. */
final class Dialer {
    /**
     * A channel to one address, which connects when its first stream is opened.
     *
     * @param address the resolved address, as IP:PORT
     */
    record Link(ManagedChannel channel, String address, Credentials.Snapshot credentials) {
        Metadata headers() {
            Metadata headers = new Metadata();
            if (credentials.token() != null) {
                headers.put(AUTHORIZATION, "Bearer " + credentials.token());
            }
            return headers;
        }
    }

    private static final Metadata.Key<String> AUTHORIZATION =
            Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER);
    /** A fixed size also turns off gRPC's pings for measuring the bandwidth. */
    private static final int FLOW_CONTROL_WINDOW = 1 << 20;

    private final Settings settings;
    private final Loop loop;
    private final Executor blockingTasks;

    Dialer(Settings settings, Loop loop, Executor blockingTasks) {
        this.settings = settings;
        this.loop = loop;
        this.blockingTasks = blockingTasks;
    }

    /** Resolves the host and reads the credentials, so it blocks. Successive indexes select all addresses in turn. */
    Link prepare(Endpoint endpoint, int addressIndex) throws IOException {
        InetAddress[] addresses = InetAddress.getAllByName(endpoint.host());
        Arrays.sort(addresses, Comparator.comparing(InetAddress::getHostAddress));
        InetAddress address = addresses[Math.floorMod(addressIndex, addresses.length)];
        ManagedChannel channel = NettyChannelBuilder.forAddress(new InetSocketAddress(address, endpoint.port()))
                .eventLoopGroup(loop.eventLoop())
                .channelType(NioSocketChannel.class)
                .executor(loop)
                .offloadExecutor(blockingTasks)
                .flowControlWindow(FLOW_CONTROL_WINDOW)
                .disableRetry()
                .usePlaintext()
                .build();
        String resolved = new Endpoint(address.getHostAddress(), endpoint.port(), false).address();
        return new Link(channel, resolved, settings.credentials().load());
    }
}
