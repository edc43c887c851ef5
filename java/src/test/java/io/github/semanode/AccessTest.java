package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.junit.jupiter.api.TestInstance.Lifecycle.PER_CLASS;

import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.time.Duration;
import java.util.HexFormat;
import java.util.List;
import java.util.StringJoiner;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.io.TempDir;

/** A real node with an access file, in which one identity has an old and a new token and certificate. */
@TestInstance(PER_CLASS)
class AccessTest {
    private Pki pki;
    private String oldToken;
    private String newToken;
    private LocalCluster cluster;

    @BeforeAll
    void startNode(@TempDir Path dir) throws Exception {
        pki = Pki.create(dir);
        pki.cert("node n1 --host 127.0.0.1");
        pki.cert("client old");
        pki.cert("client new");
        oldToken = pki.token("old");
        newToken = pki.token("new");
        admit("old, new", List.of(oldToken, newToken));
        cluster = new LocalCluster(1, pki.nodeFlags("--access-file=" + pki.file("access.yaml")));
    }

    @AfterAll
    void stopNode() {
        cluster.close();
    }

    @Test
    void reportsDenial() {
        try (Sema sema = builder().token(newToken).build()) {
            assertThatExceptionOfType(DeniedException.class)
                    .isThrownBy(() -> sema.lock("shipping/1").tryAcquire(Await.LIMIT));
        }
    }

    @Test
    void getSendsTheTokenAndReportsRejections() {
        try (Sema known = builder().token(newToken).build();
                Sema anonymous = builder().build()) {
            assertThatExceptionOfType(DeniedException.class).isThrownBy(() -> known.get("shipping/1"));
            assertThatExceptionOfType(UnauthenticatedException.class).isThrownBy(() -> anonymous.get("shipping/1"));
        }
    }

    @Test
    void callsByTokenReportRejectionsInsteadOfAnOutage() {
        try (Sema known = builder().token(newToken).build();
                Sema anonymous = builder().build()) {
            assertThatExceptionOfType(DeniedException.class).isThrownBy(() -> known.touchToken("shipping/1", 1));
            assertThatExceptionOfType(DeniedException.class).isThrownBy(() -> known.releaseToken("shipping/1", 1));
            assertThatExceptionOfType(UnauthenticatedException.class)
                    .isThrownBy(() -> anonymous.touchToken("billing/1", 1));
            assertThatExceptionOfType(UnauthenticatedException.class)
                    .isThrownBy(() -> anonymous.releaseToken("billing/1", 1));
        }
    }

    @Test
    void denialEndsACampaign() {
        try (Sema sema = builder().token(newToken).build();
                Election election = sema.lock("shipping/1").campaign(Hold::check)) {
            assertThat(Background.run(election::await).failure()).isInstanceOf(DeniedException.class);
        }
    }

    @Test
    void reportsUnknownToken() throws Exception {
        String unknown = pki.token("unknown");
        try (Sema sema = builder().token(unknown).build()) {
            assertThatExceptionOfType(UnauthenticatedException.class)
                    .isThrownBy(() -> sema.lock("billing/1").tryAcquire(Await.LIMIT))
                    .withMessageNotContaining(unknown);
        }
    }

    @Test
    void rejectedConnectionWorksOnceItsTokenIsAdmitted() throws Exception {
        String late = pki.token("late");
        try (Sema sema = builder().token(late).build()) {
            NamedLock lock = sema.lock("billing/late");
            for (int i = 0; i < 2; i++) { // uses up the budget for new connections
                assertThatExceptionOfType(UnauthenticatedException.class)
                        .isThrownBy(() -> lock.tryAcquire(Await.LIMIT));
            }
            admit("old, new", List.of(oldToken, newToken, late));
            Await.until(
                    "the node accepts the token",
                    () -> !isUnauthenticated(builder().token(late)));
            lock.tryAcquire(Await.LIMIT).orElseThrow().close();
        }
    }

    @Test
    void reportsMissingCredentials() throws Exception {
        assertThat(isUnauthenticated(builder())).isTrue();
    }

    @Test
    void keepsLocksWhileCredentialsRotate() throws Exception {
        Sema.Builder withCertificate = builder().certificate(pki.certificate("old"), pki.key("old"));
        try (Sema byToken = builder().tokenFile(pki.file("old.token")).build();
                Sema byCertificate = withCertificate.build()) {
            // Only a release, which needs the new credentials, frees these locks before the test's limit.
            Duration ttl = Await.LIMIT.multipliedBy(3);
            NamedLock first = byToken.lock("billing/token").ttl(ttl);
            NamedLock second = byCertificate.lock("billing/certificate").ttl(ttl);
            try (Hold firstHold = first.tryAcquire(Await.LIMIT).orElseThrow();
                    Hold secondHold = second.tryAcquire(Await.LIMIT).orElseThrow()) {
                Files.move(pki.file("new.token"), pki.file("old.token"), ATOMIC_MOVE);
                Files.move(pki.certificate("new"), pki.certificate("old"), ATOMIC_MOVE);
                Files.move(pki.key("new"), pki.key("old"), ATOMIC_MOVE);
                admit("new", List.of(newToken));
                Await.until(
                        "the node rejects the old token",
                        () -> isUnauthenticated(builder().token(oldToken)));
                firstHold.check();
                secondHold.check();
            }
            first.tryAcquire(Await.LIMIT).orElseThrow().close();
            second.tryAcquire(Await.LIMIT).orElseThrow().close();
        }
    }

    @Test
    void printedObjectsOmitTheToken() throws Exception {
        Sema.Builder builder = builder().token(newToken);
        try (Sema sema = builder.build()) {
            NamedLock lock = sema.lock("billing/printed");
            try (Hold hold = lock.tryAcquire(Await.LIMIT).orElseThrow()) {
                assertThat(List.of(builder, sema, lock, hold).toString()).doesNotContain(newToken);
            }
        }
    }

    @Test
    void stackTracesOmitTheToken() throws Exception {
        String unlisted = pki.token("unlisted");
        try (Sema sema = builder().token(unlisted).build()) {
            NamedLock lock = sema.lock("billing/1");
            assertOmits(unlisted, UnauthenticatedException.class, () -> lock.tryAcquire(Await.LIMIT));
            assertOmits(unlisted, UnauthenticatedException.class, () -> sema.get("billing/1"));
        }
        try (Sema sema = builder().token(newToken).build()) {
            NamedLock lock = sema.lock("shipping/1");
            assertOmits(newToken, DeniedException.class, () -> lock.tryAcquire(Await.LIMIT));
            assertOmits(newToken, DeniedException.class, () -> sema.get("shipping/1"));
        }
        assertOmits(newToken, InvalidRequestException.class, builder().token(newToken + "!")::build);
        assertOmits(newToken, InvalidRequestException.class, builder().tokenFile(Path.of(newToken))::build);
    }

    private static void assertOmits(String token, Class<? extends SemaException> type, ThrowingCallable call) {
        Throwable error = catchThrowable(call);
        assertThat(error).isInstanceOf(type);
        StringWriter trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        assertThat(trace.toString()).doesNotContain(token);
    }

    private Sema.Builder builder() {
        return cluster.builder().ca(pki.certificate("ca"));
    }

    private static boolean isUnauthenticated(Sema.Builder builder) throws InterruptedException {
        try (Sema sema = builder.build()) {
            sema.lock("billing/probe").tryAcquire(Await.LIMIT).ifPresent(Hold::close);
            return false;
        } catch (UnauthenticatedException e) {
            return true;
        }
    }

    private void admit(String commonNames, List<String> tokens) throws Exception {
        StringJoiner hashes = new StringJoiner(", ");
        for (String token : tokens) {
            byte[] hash = MessageDigest.getInstance("SHA-256").digest(token.getBytes(UTF_8));
            hashes.add("\"sha256:" + HexFormat.of().formatHex(hash) + "\"");
        }
        String rules = """
                identities:
                  - {name: billing, certificate: {cn: [%s]}, tokens: [%s]}
                rules:
                  - {who: [billing], names: ["billing/"], rights: [read, acquire]}
                """.formatted(commonNames, hashes);
        Files.move(Files.writeString(pki.file("access.new"), rules), pki.file("access.yaml"), ATOMIC_MOVE);
    }
}
