package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import io.grpc.Metadata;
import io.grpc.Server;
import io.grpc.ServerCall;
import io.grpc.ServerServiceDefinition;
import io.grpc.Status;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import java.io.IOException;
import java.net.InetSocketAddress;
import org.junit.jupiter.api.Test;

/** A proxy's 404 and a node's rejection of HTTP/1.1 both end the stream with UNIMPLEMENTED. */
class MisconfiguredProxyTest {
    private static final String EXPLANATION = "gRPC requires HTTP/2";

    @Test
    void unlimitedWaitFailsWithTheExplanation() throws IOException {
        Server proxy = startRejectingProxy();
        Sema.Builder builder = Sema.builder().endpoints("127.0.0.1:" + proxy.getPort());
        builder.given().environment = name -> null;
        try (Sema sema = builder.build()) {
            Throwable failure = Background.call(sema.lock("job")::acquire).failure();
            assertThat(failure).isNotInstanceOf(UpgradingException.class).hasMessageContaining(EXPLANATION);
        } finally {
            proxy.shutdownNow();
        }
    }

    private static Server startRejectingProxy() throws IOException {
        ServerServiceDefinition service = ServerServiceDefinition.builder("sema.v1.Sema")
                .addMethod(FakeNode.EXCHANGE, (stream, headers) -> {
                    stream.close(Status.UNIMPLEMENTED.withDescription(EXPLANATION), new Metadata());
                    return new ServerCall.Listener<>() {};
                })
                .build();
        return NettyServerBuilder.forAddress(new InetSocketAddress("127.0.0.1", 0))
                .addService(service)
                .build()
                .start();
    }
}
