package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.UnknownHostException;
import org.junit.jupiter.api.Test;

/** Bugs of other libraries that the client works around. If a test fails, its workaround can be removed. */
class LibraryBugsTest {
    /** {@code Dialer} therefore passes an address without its host name. */
    @Test
    void grpcRejectsHostNameWithUnderscore() throws UnknownHostException {
        var address = new InetSocketAddress(InetAddress.getByAddress("sema_1", new byte[] {127, 0, 0, 1}), 7362);
        assertThatIllegalArgumentException()
                .isThrownBy(() -> NettyChannelBuilder.forAddress(address))
                .withMessageContaining("sema_1");
    }
}
