import com.google.protobuf.Duration;
import com.google.protobuf.RuntimeVersion;
import io.grpc.ManagedChannel;
import io.grpc.ManagedChannelBuilder;
import java.io.IOException;

/** Uses the program's own protobuf and gRPC, and then the client. */
public class UseOwnLibraries {
    public static void main(String[] command) throws IOException, InterruptedException {
        RuntimeVersion.validateProtobufGencodeVersion(RuntimeVersion.RuntimeDomain.PUBLIC, 4, 36, 2, "", "consumer");
        Duration.parseFrom(Duration.newBuilder().setSeconds(1).build().toByteArray());

        // This call loads every gRPC provider on the class path.
        ManagedChannel channel = ManagedChannelBuilder.forTarget(System.getenv("SEMANODE_ENDPOINTS"))
                .build();
        try {
            TakeLock.main(command);
        } finally {
            channel.shutdownNow();
        }
    }
}
