package io.github.semanode;

import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.junit.jupiter.api.TestInstance.Lifecycle.PER_CLASS;

import com.google.protobuf.Empty;
import io.github.semanode.internal.config.ClientCertificate;
import io.github.semanode.internal.config.CredentialFile;
import io.github.semanode.internal.config.Credentials;
import io.github.semanode.internal.config.Endpoint;
import io.github.semanode.internal.config.IpAddresses;
import io.github.semanode.internal.config.Pem;
import io.github.semanode.internal.config.ServerName;
import io.github.semanode.internal.config.Settings;
import io.github.semanode.internal.config.Tls;
import io.github.semanode.internal.rpc.ConnectionErrors;
import io.github.semanode.internal.rpc.Dialer;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import io.grpc.protobuf.ProtoUtils;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.UnknownHostException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLHandshakeException;
import javax.net.ssl.TrustManagerFactory;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Mutual TLS with a real node. The conformance suite has the table of certificates that a client must accept. */
@TestInstance(PER_CLASS)
class TlsTest {
    private static final String CONNECTED = "connected";
    private static final MethodDescriptor<Empty, Empty> HEALTH_CHECK = MethodDescriptor.newBuilder(
                    ProtoUtils.marshaller(Empty.getDefaultInstance()),
                    ProtoUtils.marshaller(Empty.getDefaultInstance()))
            .setType(MethodDescriptor.MethodType.UNARY)
            .setFullMethodName("grpc.health.v1.Health/Check")
            .build();

    private Pki pki;
    private Pki foreign;
    private LocalCluster cluster;

    @BeforeAll
    void startNode(@TempDir Path dir, @TempDir Path foreignDir) throws Exception {
        pki = Pki.create(dir);
        pki.cert("node n1 --host 127.0.0.1");
        pki.cert("client jobs");
        foreign = Pki.create(foreignDir);
        foreign.cert("client jobs");
        cluster = new LocalCluster(1, pki.nodeFlags());
    }

    /** The first connection of a JVM takes longer than the recipe's limit. */
    @Test
    @Tag("scheduled")
    void newJvmGetsItsOptionalLock() throws Exception {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        String output = LocalCluster.run(List.of(
                java,
                "-cp",
                System.getProperty("java.class.path"),
                OptionalLock.class.getName(),
                cluster.endpoints().get(0),
                pki.certificate("ca").toString(),
                pki.certificate("jobs").toString(),
                pki.key("jobs").toString()));
        assertThat(output).contains(OptionalLock.Run.UNDER_LOCK.toString());
    }

    @AfterAll
    void stopNode() {
        cluster.close();
    }

    @Test
    void acquiresWithSettingsFromVariables() throws Exception {
        Sema.Builder builder = cluster.builder();
        builder.given().environment = name -> switch (name) {
            case "SEMANODE_TLS_CA" -> pki.certificate("ca").toString();
            case "SEMANODE_TLS_CERT" -> pki.certificate("jobs").toString();
            case "SEMANODE_TLS_KEY" -> pki.key("jobs").toString();
            case "SEMANODE_TLS_SERVER_NAME" -> "node.sema";
            default -> null;
        };
        try (Sema sema = builder.build();
                Hold hold = sema.lock("job").tryAcquire(Await.LIMIT).orElseThrow()) {
            assertThat(hold.isHeld()).isTrue();
        }
    }

    @ParameterizedTest
    @CsvSource({
        "sec1,    EC PRIVATE KEY,  ecparam -name secp384r1 -genkey -out sec1-key.pem",
        "pkcs1,   RSA PRIVATE KEY, genrsa -traditional -out pkcs1-key.pem 2048",
        "ed25519, PRIVATE KEY,     genpkey -algorithm ed25519 -out ed25519-key.pem",
    })
    void authenticatesWithKeyFromOpenssl(String name, String type, String command) throws Exception {
        pki.openssl(command);
        pki.issue(name, "ca", "-addext extendedKeyUsage=clientAuth");
        assertThat(pki.key(name)).content().contains("BEGIN " + type);
        assertThat(connect(as(name))).isEqualTo(CONNECTED);
    }

    @Test
    void rejectsUnusableKey() throws Exception {
        Path certificate = pki.certificate("jobs");
        assertInvalid(trusting().certificate(certificate, foreign.key("jobs")), "the key file does not match");
        assertInvalid(trusting().certificate(certificate, certificate), "contains no complete PEM private key");
        pki.openssl("genpkey -algorithm ed25519 -out other.pem");
        assertInvalid(trusting().certificate(certificate, pki.file("other.pem")), "the key file does not match");
        for (String command : List.of("pkey", "ec")) {
            pki.openssl(command + " -in jobs-key.pem -aes128 -passout pass:test -out encrypted.pem");
            assertInvalid(trusting().certificate(certificate, pki.file("encrypted.pem")), "the key file is encrypted");
        }
    }

    @Test
    void rejectsUnusableCertificates() throws Exception {
        assertInvalid(cluster.builder().ca(pki.certificate("jobs")), "CN=jobs, which is not a CA");
        assertInvalid(cluster.builder().ca(pki.key("ca")), "contains no PEM certificate");
        String ca = Files.readString(pki.certificate("ca"));
        Path truncated = Files.writeString(pki.file("truncated.pem"), ca + ca.substring(0, 100));
        assertInvalid(cluster.builder().ca(truncated), "ends in the middle");
        Files.copy(pki.key("jobs"), pki.key("server"));
        pki.issue("server", "ca", "-addext extendedKeyUsage=serverAuth");
        assertInvalid(as("server"), "not valid for client authentication");
    }

    @Test
    void verifiesNameWithContextOfProgram() throws Exception {
        KeyStore store = KeyStore.getInstance("JKS");
        store.load(null, null);
        CredentialFile ca = CredentialFile.of("CA", pki.certificate("ca"));
        store.setCertificateEntry("ca", Pem.certificates(ca, ca.read()).get(0));
        TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        CredentialFile cert = CredentialFile.of("certificate", pki.certificate("jobs"));
        CredentialFile key = CredentialFile.secret("key", pki.key("jobs"));
        List<KeyManager> keys = ClientCertificate.load(cert, cert.read(), key, key.read());
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keys.toArray(KeyManager[]::new), trust.getTrustManagers(), null);

        assertThat(connect(cluster.builder().sslContext(context))).isEqualTo(CONNECTED);
        assertThat(connect(cluster.builder().sslContext(context).serverName("other.sema")))
                .contains("certificate is rejected", "other.sema");
    }

    @Test
    void verifiesNameThatTrustManagerOfProgramIgnores() throws Exception {
        Tls tls = Settings.of(as("jobs").given()).credentials().load().tls();
        SSLContext checksFixedName = tls.context(new ServerName("node.sema"));
        assertThat(connect(cluster.builder().sslContext(checksFixedName).serverName("other.sema")))
                .contains("certificate is rejected", "not valid for other.sema");
    }

    @Test
    void explainsRejectedCertificates() throws Exception {
        assertThat(connect(as("jobs").ca(foreign.certificate("ca")))).contains("certificate", "SEMANODE_TLS_CA");
        assertThat(connect(as("jobs").serverName("other.sema"))).contains("certificate", "SEMANODE_TLS_SERVER_NAME");
        assertThat(connect(trusting())).contains("requires", "SEMANODE_TLS_CERT");
        assertThat(connect(trusting().certificate(foreign.certificate("jobs"), foreign.key("jobs"))))
                .contains("SEMANODE_TLS_CERT");
        assertThat(connect(cluster.builder()
                        .endpoints("https://" + cluster.endpoints().get(0))))
                .contains("certificate", "SEMANODE_TLS_CA");
    }

    @ParameterizedTest
    @CsvSource({"certificate_required, requires a client certificate", "unknown_ca, rejects the client certificate"})
    void explainsAlert(String alert, String explanation) {
        Status status = Status.UNAVAILABLE.withCause(new SSLHandshakeException("Received fatal alert: " + alert));
        assertThat(ConnectionErrors.describe(status)).contains(explanation);
        assertThat(ConnectionErrors.concernsCertificate(status)).isTrue();
    }

    @Test
    void explainsTlsOnOnlyOneSide() throws Exception {
        assertThat(connect(cluster.builder())).contains("if the node uses TLS, set ca (SEMANODE_TLS_CA)");
        assertThat(connect(as("jobs").endpoints(LocalCluster.shared().endpoints())))
                .containsAnyOf("the node does not use TLS", "check that the node uses TLS");
    }

    @Test
    void doesNotBlameTlsForUnreachableNode() throws Exception {
        try (Socket refusing = new Socket()) {
            refusing.bind(new InetSocketAddress(IpAddresses.parse("127.0.0.1"), 0));
            assertThat(connect(cluster.builder().endpoints("127.0.0.1:" + refusing.getLocalPort())))
                    .startsWith("connection refused")
                    .doesNotContain("TLS");
        }
        assertThat(ConnectionErrors.describe(new UnknownHostException("n1"))).startsWith("cannot resolve");
        Status dropped = Status.UNAVAILABLE.withDescription("Network closed for unknown reason");
        assertThat(ConnectionErrors.describe(dropped)).doesNotContain("TLS");
    }

    @Test
    void keepsCredentialsAndWarnsOnceDuringRotation() throws Exception {
        pki.cert("client rotating");
        pki.cert("client next");
        Credentials credentials = Settings.of(as("rotating").given()).credentials();
        Credentials.Snapshot before = credentials.load();
        try (Warnings warnings = new Warnings(pki.certificate("rotating").toString())) {
            String certificate = Files.readString(pki.certificate("next"));
            Files.writeString(pki.certificate("rotating"), certificate.substring(0, 100));
            assertThat(credentials.load()).isSameAs(before);
            Files.writeString(pki.certificate("rotating"), certificate);
            assertThat(credentials.load()).isSameAs(before);

            Files.writeString(pki.key("rotating"), Files.readString(pki.key("next")));
            Credentials.Snapshot after = credentials.load();
            assertThat(after).isNotSameAs(before).isSameAs(credentials.load());
            assertThat(warnings.messages).singleElement().asString().startsWith("keeping the previous credentials");

            Files.delete(pki.certificate("rotating"));
            assertThat(credentials.load()).isSameAs(after);
            assertThat(warnings.messages).hasSize(2);
        }
    }

    private Sema.Builder trusting() {
        return cluster.builder().ca(pki.certificate("ca"));
    }

    private Sema.Builder as(String name) {
        return trusting().certificate(pki.certificate(name), pki.key(name));
    }

    private static void assertInvalid(Sema.Builder builder, String reason) {
        assertThatExceptionOfType(InvalidRequestException.class)
                .isThrownBy(builder::build)
                .withMessageContaining(reason);
    }

    /** Makes one connection without a time limit or retries, and returns {@link #CONNECTED} or why it failed. */
    private static String connect(Sema.Builder builder) throws Exception {
        Endpoint endpoint = Settings.of(builder.given()).endpoints().get(0);
        try (Sema sema = builder.build()) {
            Dialer.Link link = sema.session().cluster().dialer().prepare(endpoint, 0);
            try {
                Status status = checkHealth(link).get(Await.LIMIT.toNanos(), NANOSECONDS);
                return status.isOk() ? CONNECTED : ConnectionErrors.describeHandshake(status, endpoint);
            } finally {
                link.channel().shutdownNow();
            }
        }
    }

    private static CompletableFuture<Status> checkHealth(Dialer.Link link) {
        CompletableFuture<Status> result = new CompletableFuture<>();
        ClientCall.Listener<Empty> listener = new ClientCall.Listener<>() {
            @Override
            public void onClose(Status status, Metadata trailers) {
                result.complete(status);
            }
        };
        ClientCall<Empty, Empty> call = link.channel().newCall(HEALTH_CHECK, CallOptions.DEFAULT);
        call.start(listener, link.headers());
        call.request(1);
        call.sendMessage(Empty.getDefaultInstance());
        call.halfClose();
        return result;
    }

    /** Collects the client's log messages that contain a text. Other tests log at the same time. */
    private static final class Warnings extends Handler implements AutoCloseable {
        final List<String> messages = new CopyOnWriteArrayList<>();
        private final Logger logger = Logger.getLogger("io.github.semanode");
        private final String text;

        Warnings(String text) {
            this.text = text;
            logger.addHandler(this);
        }

        @Override
        public void publish(LogRecord entry) {
            if (entry.getMessage().contains(text)) {
                messages.add(entry.getMessage());
            }
        }

        @Override
        public void flush() {}

        @Override
        public void close() {
            logger.removeHandler(this);
        }
    }
}
