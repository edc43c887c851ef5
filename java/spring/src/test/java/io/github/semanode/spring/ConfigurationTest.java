package io.github.semanode.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.Hold;
import io.github.semanode.Sema;
import io.github.semanode.SemaTestNode;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.boot.health.contributor.Status;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.ApplicationContext;

/** The properties, the client's bean and the health indicator. */
class ConfigurationTest {
    static class Invoices {
        @Locked(value = "billing/invoice/#{#id}", fence = false)
        public Hold hold(long id) {
            return Locks.current();
        }

        @Locked(value = "billing/invoice/#{#id}", fence = false)
        public void run(long id, Methods.Action work) {
            work.run();
        }
    }

    /** Uses the client while the context closes, although it does not inject it. */
    static class Job implements DisposableBean {
        static final AtomicBoolean clientWasOpen = new AtomicBoolean();
        private Sema client;

        @Locked(value = "job", fence = false)
        public void run(Sema sema) {
            client = sema;
        }

        @Override
        public void destroy() throws InterruptedException {
            clientWasOpen.set(client.get("job").holders().isEmpty());
        }
    }

    @TempDir
    Path dir;

    @Test
    void locksWithoutTheProxiesOfSpringBoot() {
        Node.runner()
                .withBean(Invoices.class)
                .run(context -> assertThat(
                                context.getBean(Invoices.class).hold(1).name())
                        .isEqualTo("billing/invoice/1"));
    }

    @Test
    void propertiesSetTheDefaultsOfTheAnnotation() {
        Node.runner()
                .withBean(Invoices.class)
                .withPropertyValues("sema.at-most=5s")
                .run(context -> {
                    context.getBean(Invoices.class).run(1, () -> {
                        Node.awaitCondition(() -> !Locks.current().isHeld());
                        assertThatThrownBy(Locks.current()::check).hasMessageContaining("maximum");
                    });
                });
    }

    @Test
    void clientClosesAfterTheLockedBeans() {
        Node.runner()
                .withBean(Job.class)
                .run(context -> context.getBean(Job.class).run(context.getBean(Sema.class)));
        assertThat(Job.clientWasOpen).isTrue();
    }

    @Test
    void applicationCanDeclareItsOwnClient() {
        Sema own = Node.SHARED.client();
        Node.runner()
                .withBean("own", Sema.class, () -> own)
                .run(context -> assertThat(context).getBean(Sema.class).isSameAs(own));
    }

    @Test
    void metadataDescribesEveryProperty() throws IOException {
        String metadata = Files.readString(Path.of("target/classes/META-INF/spring-configuration-metadata.json"));
        var described = Pattern.compile("\"name\": \"sema\\.([a-z-]+)\",\\s+\"type\": [^\n]+\\s+\"description\"");
        assertThat(described.matcher(metadata).results().map(match -> match.group(1)))
                .containsExactlyInAnyOrder(
                        "endpoints ca certificate key server-name token-file health-lock unfenced-data-sources ttl wait-limit at-most"
                                .split(" "));
    }

    @Test
    void connectsWithTlsAndAClientCertificate() throws Exception {
        cli("cert", "ca");
        cli("cert", "node", "n1", "--host", "sema.test");
        cli("cert", "client", "billing");
        try (SemaTestNode node = SemaTestNode.start(
                "--tls-cert=" + dir.resolve("n1.pem"),
                "--tls-key=" + dir.resolve("n1-key.pem"),
                "--tls-client-ca=" + dir.resolve("ca.pem"))) {
            Node.runner()
                    .withBean(Invoices.class)
                    .withPropertyValues(
                            "sema.endpoints=" + node.endpoint(),
                            "sema.server-name=sema.test",
                            "sema.ca=" + dir.resolve("ca.pem"),
                            "sema.certificate=" + dir.resolve("billing.pem"),
                            "sema.key=" + dir.resolve("billing-key.pem"))
                    .run(context -> assertThat(
                                    context.getBean(Invoices.class).hold(1).token())
                            .isPositive());
        }
    }

    @Test
    void healthWorksUnderAPrefixRule() throws Exception {
        Matcher hash = Pattern.compile("sha256:\\w+").matcher(cli("token", "new", "billing", "--out", "token"));
        assertThat(hash.find()).isTrue();
        Files.writeString(dir.resolve("access.yaml"), """
                identities: [{name: billing, tokens: ["%s"]}]
                rules: [{who: [billing], names: [billing/], rights: [read, acquire]}]
                """.formatted(hash.group()));
        try (SemaTestNode node = SemaTestNode.start("--access-file=" + dir.resolve("access.yaml"))) {
            ApplicationContextRunner anonymous = Node.runner().withPropertyValues("sema.endpoints=" + node.endpoint());
            ApplicationContextRunner billing = anonymous.withPropertyValues("sema.token-file=" + dir.resolve("token"));
            awaitStatus(billing.withBean(Invoices.class), Status.UP);
            awaitStatus(billing.withPropertyValues("sema.health-lock=billing/health"), Status.UP);
            awaitStatus(billing, Status.UNKNOWN);
            anonymous.run(context -> assertThat(health(context).getStatus()).isEqualTo(Status.DOWN));
        }
    }

    /** The client itself would wait for 10 s, and then report another error. */
    @Test
    void healthDoesNotWaitForASilentNode() throws IOException {
        try (ServerSocket silent = new ServerSocket(0, 50, InetAddress.getLoopbackAddress())) {
            Node.runner()
                    .withPropertyValues("sema.endpoints=127.0.0.1:" + silent.getLocalPort())
                    .run(context -> {
                        Health health = health(context);
                        assertThat(health.getStatus()).isEqualTo(Status.DOWN);
                        assertThat(health.getDetails())
                                .containsEntry("error", "the cluster did not respond in 1800 ms");
                    });
        }
    }

    @Test
    void healthCanBeDisabled() {
        Node.runner()
                .withPropertyValues("management.health.sema.enabled=false")
                .run(context -> assertThat(context).doesNotHaveBean(HealthIndicator.class));
    }

    /** On a busy machine, a new client can take longer to connect than the indicator waits. */
    private static void awaitStatus(ApplicationContextRunner runner, Status status) {
        runner.run(context -> {
            Node.awaitCondition(() -> !health(context).getStatus().equals(Status.DOWN));
            assertThat(health(context).getStatus()).isEqualTo(status);
        });
    }

    private static Health health(ApplicationContext context) {
        return context.getBean("semaHealthIndicator", HealthIndicator.class).health();
    }

    private String cli(String... arguments) throws Exception {
        List<String> command = new ArrayList<>(List.of(System.getenv("SEMANODE")));
        command.addAll(List.of(arguments));
        Process process = new ProcessBuilder(command)
                .directory(dir.toFile())
                .redirectErrorStream(true)
                .start();
        String output = new String(process.getInputStream().readAllBytes(), UTF_8);
        assertThat(process.waitFor()).as("the exit code of %s", command).isZero();
        return output;
    }
}
