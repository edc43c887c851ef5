package io.github.semanode.internal.rpc;

import io.github.semanode.internal.config.Credentials;
import io.github.semanode.internal.config.Endpoint;
import io.github.semanode.internal.config.ServerName;
import io.github.semanode.internal.config.Settings;
import io.github.semanode.internal.runtime.Loop;
import io.grpc.Attributes;
import io.grpc.ClientTransportFilter;
import io.grpc.Grpc;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import io.grpc.netty.shaded.io.netty.channel.socket.nio.NioSocketChannel;
import io.grpc.netty.shaded.io.netty.handler.ssl.ApplicationProtocolConfig;
import io.grpc.netty.shaded.io.netty.handler.ssl.ClientAuth;
import io.grpc.netty.shaded.io.netty.handler.ssl.IdentityCipherSuiteFilter;
import io.grpc.netty.shaded.io.netty.handler.ssl.JdkSslContext;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslContext;
import io.grpc.netty.shaded.io.netty.util.NetUtil;
import java.io.IOException;
import java.net.Inet6Address;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.UnknownHostException;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLPeerUnverifiedException;
import javax.net.ssl.SSLSession;

/** Creates the gRPC channel of a {@link Connection}. It is safe for concurrent use. */
public final class Dialer {
    /**
     * A channel to one address, which connects when its first stream is opened.
     *
     * @param address the resolved address, as IP:PORT
     */
    public record Link(ManagedChannel channel, String address, Credentials.Snapshot credentials) {
        public Metadata headers() {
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
    private final Set<ManagedChannel> channels = ConcurrentHashMap.newKeySet();

    Dialer(Settings settings, Loop loop, Executor blockingTasks) {
        this.settings = settings;
        this.loop = loop;
        this.blockingTasks = blockingTasks;
    }

    /** Resolves the host and reads the credentials, so it blocks. Successive indexes select all addresses in turn. */
    public Link prepare(Endpoint endpoint, int addressIndex) throws IOException {
        InetAddress ip = resolve(endpoint.host(), addressIndex);
        Credentials.Snapshot credentials = settings.credentials().load();
        boolean exposesToken = credentials.token() != null && !endpoint.tls() && !ip.isLoopbackAddress();
        if (exposesToken) {
            throw new IOException("refusing to send the access token to " + ip.getHostAddress() + " without TLS");
        }
        NettyChannelBuilder channel = NettyChannelBuilder.forAddress(new InetSocketAddress(ip, endpoint.port()))
                .eventLoopGroup(loop.eventLoop())
                .channelType(NioSocketChannel.class)
                .executor(loop)
                .offloadExecutor(blockingTasks)
                .flowControlWindow(FLOW_CONTROL_WINDOW)
                .disableRetry();
        if (endpoint.tls()) {
            ServerName name = Objects.requireNonNullElse(settings.serverName(), ServerName.of(endpoint));
            channel.overrideAuthority(authority(name, endpoint))
                    .sslContext(forHttp2(credentials.tls().context(name)))
                    .addTransportFilter(new NameCheck(name));
        } else {
            channel.overrideAuthority(authority(ServerName.of(endpoint), endpoint))
                    .usePlaintext();
        }
        String resolved = new Endpoint(NetUtil.toAddressString(ip), endpoint.port(), false).address();
        return new Link(register(channel.build()), resolved, credentials);
    }

    /** Shuts down the channels of a failed loop. Until then, gRPC keeps them and their whole session in memory. */
    public void closeChannels() {
        channels.forEach(ManagedChannel::shutdownNow);
    }

    private ManagedChannel register(ManagedChannel channel) {
        channels.removeIf(ManagedChannel::isTerminated);
        channels.add(channel);
        return channel;
    }

    /** Returns an address without its host name, which gRPC would reject if it has an underscore. */
    private InetAddress resolve(String host, int addressIndex) throws UnknownHostException {
        List<InetAddress> addresses = settings.resolver().resolve(host).stream()
                .sorted(Comparator.comparing(InetAddress::getHostAddress)) // DNS may rotate them
                .toList();
        InetAddress ip = addresses.get(Math.floorMod(addressIndex, addresses.size()));
        if (ip instanceof Inet6Address v6 && v6.getScopeId() != 0) {
            return Inet6Address.getByAddress(null, ip.getAddress(), v6.getScopeId());
        }
        return InetAddress.getByAddress(ip.getAddress());
    }

    private static String authority(ServerName name, Endpoint endpoint) {
        return new Endpoint(name.host(), endpoint.port(), endpoint.tls()).address();
    }

    /** Selects the TLS of the JDK, so that the client needs no native library. */
    private static SslContext forHttp2(SSLContext context) {
        SSLParameters defaults = context.getDefaultSSLParameters();
        ApplicationProtocolConfig alpn = new ApplicationProtocolConfig(
                ApplicationProtocolConfig.Protocol.ALPN,
                ApplicationProtocolConfig.SelectorFailureBehavior.NO_ADVERTISE,
                ApplicationProtocolConfig.SelectedListenerFailureBehavior.ACCEPT,
                "h2");
        boolean isClient = true;
        boolean startTls = false;
        return new JdkSslContext(
                context,
                isClient,
                List.of(defaults.getCipherSuites()),
                IdentityCipherSuiteFilter.INSTANCE,
                alpn,
                ClientAuth.NONE,
                defaults.getProtocols(),
                startTls);
    }

    /**
     * Verifies the node's name before the first stream opens. The JDK leaves that to the trust manager, and the one in
     * the program's context may omit it.
     */
    private static final class NameCheck extends ClientTransportFilter {
        private final ServerName name;

        NameCheck(ServerName name) {
            this.name = name;
        }

        @Override
        public Attributes transportReady(Attributes transport) {
            SSLSession session = Objects.requireNonNull(transport.get(Grpc.TRANSPORT_ATTR_SSL_SESSION));
            try {
                name.check((X509Certificate) session.getPeerCertificates()[0]);
                return transport;
            } catch (CertificateException | SSLPeerUnverifiedException e) {
                throw Status.UNAVAILABLE.withCause(e).asRuntimeException();
            }
        }
    }
}
