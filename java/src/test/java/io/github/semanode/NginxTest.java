package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The client works behind nginx with the configuration from the manual. */
class NginxTest {
    private static final Path MANUAL = Path.of("../docs/operating/proxies.md");

    @Test
    void waitsRenewsAndReleasesThroughNginx(@TempDir Path dir) throws Exception {
        assumeTrue(isInstalled(), "nginx is not in $PATH");
        LocalCluster cluster = LocalCluster.shared();
        String address = LocalCluster.freeAddress();
        Files.writeString(
                dir.resolve("nginx.conf"), config(address, cluster.endpoints().get(0)));
        Path log = dir.resolve("nginx.log");
        Process nginx =
                new ProcessBuilder("nginx", "-p", dir.toString(), "-c", "nginx.conf", "-e", log.toString()).start();
        ManualClock clock = ManualClock.running();
        try (Sema sema = cluster.builder().endpoints(address).clock(clock).build()) {
            Await.until("nginx has started", () -> Files.exists(dir.resolve("nginx.pid")) || !nginx.isAlive());
            assertThat(nginx.isAlive()).as(Files.readString(log)).isTrue();

            String name = LocalCluster.uniqueName();
            NamedLock lock = sema.lock(name).ttl(RealNodeFixture.TTL);
            CompletableFuture<Long> next;
            long token;
            try (Hold hold = lock.tryAcquire(Await.LIMIT).orElseThrow()) {
                token = hold.token();
                String acquired = expiry(cluster, name);
                clock.skip(sema, RealNodeFixture.TTL.dividedBy(3));
                Await.until("the lock is renewed", () -> !expiry(cluster, name).equals(acquired));
                next = lock.callAsync(waiter -> CompletableFuture.completedFuture(waiter.token()), Runnable::run);
                cluster.awaitWaiters(name, 1);
            }
            assertThat(next.get(Await.LIMIT.toSeconds(), TimeUnit.SECONDS)).isGreaterThan(token);
            cluster.awaitFree(name);
        } finally {
            nginx.destroyForcibly().waitFor();
        }
    }

    private static String expiry(LocalCluster cluster, String name) throws IOException {
        return cluster.get(name)
                .getAsJsonArray("holders")
                .get(0)
                .getAsJsonObject()
                .get("expiresAt")
                .getAsString();
    }

    private static String config(String grpcAddress, String node) throws IOException {
        Matcher block = Pattern.compile("(?s)```nginx\n(.*?)```").matcher(Files.readString(MANUAL));
        assertThat(block.find()).as("the manual has a configuration for nginx").isTrue();
        String servers = block.group(1)
                .replace("10.0.0.9:8080", LocalCluster.freeAddress())
                .replace("10.0.0.9:8081", grpcAddress)
                .replaceAll("10\\.0\\.0\\.\\d:7362", node);
        assertThat(servers).doesNotContainPattern("(server|listen) (?!127\\.0\\.0\\.1:|\\{)");
        return """
                daemon off;
                master_process off;
                pid nginx.pid;
                events {}
                http {
                  access_log off;
                  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
                  %s
                }
                """.formatted(servers);
    }

    private static boolean isInstalled() {
        return Stream.of(System.getenv("PATH").split(File.pathSeparator))
                .anyMatch(directory -> Files.isExecutable(Path.of(directory, "nginx")));
    }
}
