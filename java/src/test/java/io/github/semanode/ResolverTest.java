package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.github.semanode.internal.config.Endpoint;
import io.github.semanode.internal.config.IpAddresses;
import io.github.semanode.internal.config.Settings;
import io.github.semanode.internal.rpc.Dialer;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

/** The client finds nodes whose name resolves late, or to other addresses than before. No test sends a DNS query. */
class ResolverTest {
    private static final InetAddress NODE = IpAddresses.parse("127.0.0.1");
    /** It comes before {@link #NODE} in the order in which the client tries addresses. */
    private static final InetAddress VACATED = IpAddresses.parse("127.0.0.0");

    private final int port =
            Endpoint.parse(LocalCluster.shared().endpoints().get(0), false).port();
    private final AtomicInteger lookups = new AtomicInteger();

    @Test
    void buildLooksUpNoName() {
        client(host -> List.of(NODE)).close();
        assertThat(lookups).hasValue(0);
    }

    @Test
    void findsNodeWhoseNameResolvesLater() throws Exception {
        assertAcquires(host -> {
            if (lookups.get() < 3) {
                throw new UnknownHostException(host);
            }
            return List.of(NODE);
        });
    }

    @Test
    void findsNodeThatHasMoved() throws Exception {
        try (Socket refusing = new Socket()) {
            refusing.bind(new InetSocketAddress(VACATED, port));
            assertAcquires(host -> List.of(lookups.get() < 3 ? VACATED : NODE));
        }
    }

    @Test
    void usesAllAddressesEvenIfTheirOrderRotates() throws Exception {
        List<InetAddress> addresses = new ArrayList<>(List.of(NODE, VACATED));
        Settings.Resolver rotating = host -> {
            Collections.rotate(addresses, 1);
            return addresses;
        };
        try (Sema sema = client(rotating)) {
            Endpoint endpoint = new Endpoint("sema_node.invalid", port, false);
            List<String> used = new ArrayList<>();
            for (int i = 0; i < 2; i++) {
                Dialer.Link link = sema.session().cluster().dialer().prepare(endpoint, i);
                link.channel().shutdownNow();
                used.add(link.address());
            }
            assertThat(used).containsExactlyInAnyOrder("127.0.0.1:" + port, "127.0.0.0:" + port);
        }
    }

    @Test
    void triesNextAddressAfterFailure() throws Exception {
        try (Socket refusing = new Socket()) {
            refusing.bind(new InetSocketAddress(VACATED, port));
            assertAcquires(host -> List.of(VACATED, NODE));
            assertThat(lookups).hasValueGreaterThan(1);
        }
    }

    @Test
    void refusesTokenIfLocalhostIsAnotherMachine() {
        Sema.Builder builder = LocalCluster.shared().builder().token("sema_" + "a".repeat(48));
        builder.given().resolver = host -> List.of(IpAddresses.parse("192.0.2.1"));
        try (Sema sema = builder.build()) {
            Dialer dialer = sema.session().cluster().dialer();
            assertThatIOException() // preparing a channel does not connect it
                    .isThrownBy(() -> dialer.prepare(new Endpoint("localhost", port, false), 0))
                    .withMessageContaining("refusing to send the access token");
        }
    }

    private void assertAcquires(Settings.Resolver resolver) throws InterruptedException {
        try (Sema sema = client(resolver);
                Hold hold = sema.lock(LocalCluster.uniqueName())
                        .tryAcquire(Await.LIMIT)
                        .orElseThrow()) {
            assertThat(hold.isHeld()).isTrue();
        }
    }

    private Sema client(Settings.Resolver resolver) {
        Sema.Builder builder = LocalCluster.shared().builder().endpoints("sema_node.invalid:" + port);
        builder.given().resolver = host -> {
            lookups.incrementAndGet();
            return resolver.resolve(host);
        };
        return builder.build();
    }
}
