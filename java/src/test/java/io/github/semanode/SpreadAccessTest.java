package io.github.semanode;

import static io.github.semanode.RealNodeFixture.TTL;
import static io.github.semanode.ShardCalls.awaitEvenShares;
import static io.github.semanode.ShardCalls.numbered;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.TestInstance.Lifecycle.PER_CLASS;
import static org.junit.jupiter.api.parallel.ExecutionMode.CONCURRENT;

import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.util.HexFormat;
import java.util.List;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Workers on a real node whose access file has limits, and omits some permissions. */
@TestInstance(PER_CLASS)
@Execution(CONCURRENT)
class SpreadAccessTest {
    private Pki pki;
    private LocalCluster cluster;

    @BeforeAll
    void startNode(@TempDir Path dir) throws Exception {
        pki = Pki.create(dir);
        pki.cert("node n1 --host 127.0.0.1");
        String rules = """
                identities:
                  - {name: rate, tokens: [%s], limits: {requests-per-second: 5, burst: 3}}
                  - {name: quota, tokens: [%s], limits: {holds: 4}}
                  - {name: partial, tokens: [%s]}
                rules:
                  - {who: [rate, quota], names: ["rate/", "quota/"], rights: [read, acquire]}
                  - {who: [partial], names: ["no-read/"], rights: [acquire]}
                  - {who: [partial], names: ["no-shards/workers/", "no-shards/groups/"], rights: [read, acquire]}
                """.formatted(newToken("rate"), newToken("quota"), newToken("partial"));
        Path file = Files.writeString(pki.file("access.yaml"), rules);
        cluster = new LocalCluster(1, pki.nodeFlags("--access-file=" + file));
    }

    @AfterAll
    void stopNode() {
        cluster.close();
    }

    @ParameterizedTest
    @ValueSource(strings = {"no-read", "no-shards", "no-permission"})
    void missingPermissionEndsTheWorker(String name) {
        ShardCalls calls = new ShardCalls();
        try (Sema sema = client("partial");
                Warnings warnings = new Warnings('"' + name)) {
            ShardWorker worker = sema.lock(name).ttl(TTL).spread(numbered(3), calls);
            assertThat(Background.run(worker::await).failure()).isInstanceOf(DeniedException.class);
            assertThat(calls.started()).isEmpty();
            assertThat(warnings.messages()).containsExactly("worker \"" + name + "\": the worker has ended");
        }
    }

    @Test
    void sharesBecomeEvenUnderARateLimit() {
        List<String> shards = numbered(6);
        ShardCalls first = new ShardCalls();
        ShardCalls second = new ShardCalls();
        try (Sema sema = client("rate");
                Warnings rejections = new Warnings("\"rate")) {
            sema.lock("rate").ttl(TTL).spread(shards, first);
            sema.lock("rate").ttl(TTL).spread(shards, second);
            awaitEvenShares(shards, first, second);
            assertThat(rejections.messages()).noneMatch(message -> message.contains("has ended"));
        }
    }

    @Test
    void shardBeyondAQuotaRunsOnceThereIsCapacity() throws Exception {
        ShardCalls calls = new ShardCalls();
        try (Sema sema = client("quota");
                Warnings rejections = new Warnings("shard \"quota/")) {
            Hold other = sema.lock("quota/other").ttl(TTL).acquire();
            sema.lock("quota").ttl(TTL).spread(numbered(2), calls); // the membership counts twice
            assertThat(rejections.await().get(0)).contains("retrying");
            Await.until("one shard runs", () -> calls.running().size() == 1);
            other.close();
            awaitEvenShares(numbered(2), calls);
        }
    }

    private Sema client(String identity) {
        return cluster.builder()
                .ca(pki.certificate("ca"))
                .tokenFile(pki.file(identity + ".token"))
                .build();
    }

    /** Creates the token of an identity, and returns its entry in the access file. */
    private String newToken(String identity) throws Exception {
        byte[] hash =
                MessageDigest.getInstance("SHA-256").digest(pki.token(identity).getBytes(UTF_8));
        return "\"sha256:" + HexFormat.of().formatHex(hash) + "\"";
    }
}
