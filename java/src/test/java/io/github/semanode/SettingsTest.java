package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;

import com.google.gson.Gson;
import io.github.semanode.internal.config.Endpoint;
import io.github.semanode.internal.config.ServerName;
import io.github.semanode.internal.config.Settings;
import io.github.semanode.internal.runtime.Text;
import java.nio.charset.Charset;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import javax.net.ssl.SSLContext;
import org.assertj.core.api.ThrowableAssertAlternative;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** These tests create no client, so they connect to nothing. */
class SettingsTest {
    private static final String SECRET = "Ab3-".repeat(12);
    private static final String TOKEN = "sema_" + SECRET;
    private static final String JWT = "eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJhcGkifQ." + SECRET;
    private static final String OTHER_TOKEN = "sema_" + "Xy7_".repeat(12);

    private final Map<String, String> variables = new HashMap<>();
    private final Sema.Builder builder = Sema.builder();

    @TempDir
    Path dir;

    @BeforeEach
    void isolate() {
        builder.given().environment = variables::get;
        builder.given().resolver = host -> {
            throw new AssertionError("looked up " + host);
        };
    }

    private record ValidEndpoint(String text, String host, int port, boolean tls, String path) {}

    private record EndpointCases(List<ValidEndpoint> valid, List<String> invalid) {}

    @Test
    void readsEndpointsAsTheOtherClientsDo() throws Exception {
        String json = Files.readString(Path.of("../tests/conformance/endpoints.json"));
        EndpointCases cases = new Gson().fromJson(json, EndpointCases.class);
        assertThat(cases.valid()).isNotEmpty().allSatisfy(valid -> {
            builder.endpoints(valid.text());
            if (valid.path().isEmpty()) {
                Endpoint expected = new Endpoint(valid.host(), valid.port(), valid.tls());
                assertThat(settings().endpoints()).containsExactly(expected);
            } else {
                assertInvalid("remove the path");
            }
        });
        assertThat(cases.invalid()).isNotEmpty().allSatisfy(text -> {
            builder.endpoints(text);
            assertInvalid("endpoint");
        });
    }

    @ParameterizedTest
    @ValueSource(strings = {"::1", "[::1]", "[::1]:7362"})
    void serverNameNeedsNoBrackets(String text) {
        assertThat(ServerName.parse(text)).isEqualTo(new ServerName("0:0:0:0:0:0:0:1"));
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
            ','               | at least one node
            7362              | use HOST, HOST:PORT
            10.0.0.256        | use HOST, HOST:PORT
            n1:               | use HOST, HOST:PORT
            n1:99999999999    | use HOST, HOST:PORT
            [n1]:7362         | use HOST, HOST:PORT
            [1:2:3]           | use HOST, HOST:PORT
            n1=10.0.0.1:7362  | use HOST, HOST:PORT
            redis://n1:6379   | use HOST, HOST:PORT
            https://          | use HOST, HOST:PORT
            ::1:7363          | in brackets
            n1:0              | 1 to 65535
            n1:65536          | 1 to 65535
            https://n1/sema   | remove the path
            https://a:pw7@n1  | remove the user name
            """)
    void rejectsEndpoint(String text, String reason) {
        builder.endpoints(text);
        assertInvalid(reason).withMessageNotContaining("pw7");
    }

    @Test
    void defaultsToThisMachineIfVariablesAreEmpty() {
        for (String name : List.of("ENDPOINTS", "TLS_CA", "TLS_SERVER_NAME", "AUTH_TOKEN", "TOKEN_FILE")) {
            variables.put("SEMANODE_" + name, " '' ");
        }
        assertThat(settings().endpoints()).containsExactly(new Endpoint("127.0.0.1", 7362, false));
        assertThat(token()).isNull();
    }

    @Test
    void readsListOfEndpointsUnlessBuilderHasOne() {
        variables.put("SEMANODE_ENDPOINTS", "\"n1, n2:1 n1:7362,\"");
        assertThat(settings().endpoints()).map(Endpoint::address).containsExactly("n1:7362", "n2:1");
        builder.endpoints("n3,n4", "n5");
        assertThat(settings().endpoints()).map(Endpoint::host).containsExactly("n3", "n4", "n5");
    }

    @Test
    void prefersBuilderToVariablesAndFileToToken() throws Exception {
        variables.put("SEMANODE_AUTH_TOKEN", "'" + TOKEN + "'\r");
        assertThat(token()).isEqualTo(TOKEN);

        Files.writeString(dir.resolve("token"), OTHER_TOKEN);
        variables.put("HOME", dir.toString());
        variables.put("SEMANODE_TOKEN_FILE", "~/token");
        assertThat(token()).isEqualTo(OTHER_TOKEN);

        builder.token(TOKEN);
        assertThat(token()).isEqualTo(TOKEN);
    }

    @ParameterizedTest
    @ValueSource(strings = {"UTF-8", "UTF-16LE", "UTF-16BE"})
    void readsTokenFileWithByteOrderMark(String charset) throws Exception {
        builder.tokenFile(Files.writeString(dir.resolve("token"), "\ufeff" + TOKEN + "\r\n", Charset.forName(charset)));
        assertThat(token()).isEqualTo(TOKEN);
    }

    @Test
    void rejectsInvalidTokenFile() throws Exception {
        Path file = dir.resolve("token");
        builder.tokenFile(file);
        assertInvalid("cannot read the token file: no such file");
        Files.writeString(file, TOKEN.substring(0, 40));
        assertInvalid("the token file does not contain an access token");
        Files.write(file, new byte[(1 << 20) + 1]);
        assertInvalid("larger than 1 MiB");
    }

    @ParameterizedTest
    @ValueSource(strings = {"localhost", "127.8.0.1", "[::1]", "[::ffff:127.0.0.1]", "https://n1"})
    void allowsTokenOverTlsOrLoopback(String endpoint) {
        builder.endpoints(endpoint).token(TOKEN);
        assertThat(token()).isEqualTo(TOKEN);
    }

    @ParameterizedTest
    @ValueSource(strings = {"n1", "192.0.2.1", "127.0.0.1.example", "localhost.example", "localhost,http://n2"})
    void refusesTokenWithoutTls(String endpoints) {
        builder.endpoints(endpoints).token(TOKEN);
        assertInvalid("refusing to send the access token");
    }

    @ParameterizedTest
    @ValueSource(strings = {"ENDPOINTS", "TLS_CA", "TLS_CERT", "TLS_SERVER_NAME", "TOKEN_FILE"})
    void rejectsMisplacedTokenWithoutShowingIt(String variable) {
        variables.put("SEMANODE_" + variable, TOKEN);
        assertInvalid("contains an access token");
    }

    @Test
    void acceptsJwtOfLimitedSize() {
        builder.token(JWT + "\r\n");
        assertThat(token()).isEqualTo(JWT);
        builder.token(JWT + "x".repeat(8192));
        assertInvalid("at most 8 KiB");
    }

    @ParameterizedTest
    @ValueSource(strings = {"ENDPOINTS", "TLS_CA", "TLS_CERT", "TLS_SERVER_NAME", "TOKEN_FILE"})
    void rejectsMisplacedJwt(String variable) {
        variables.put("SEMANODE_" + variable, JWT);
        assertInvalid("contains an access token");
    }

    @Test
    void exceptionHidesJwtInLockName() {
        assertThat(new InvalidRequestException("lock " + JWT + ": invalid", JWT))
                .hasMessage("lock (not shown): invalid");
    }

    @Test
    void exceptionHidesStaticTokenButNoOrdinaryName() {
        String token = "sema_fI69rdxK9-rZ-bhNU9seUXRF3epxIxKQu1vzRf-76fJtEc5_";
        var hiding = new InvalidRequestException("lock " + token + ": invalid", "sema_jobs_" + token);
        assertThat(hiding).hasMessage("lock (not shown): invalid");
        assertThat(hiding.lockName()).contains("sema_jobs_(not shown)");
        String name = "sema_orders_3F2504E0-4F89-11D3-9A0C-0305E82C3301_charge_v2";
        assertThat(new InvalidRequestException("invalid", name).lockName()).contains(name);
    }

    @Test
    void neverShowsSecrets() {
        builder.token(TOKEN + "!");
        assertInvalid("token does not contain an access token");
        builder.token(TOKEN);
        assertThat(settings() + " " + settings().credentials().load()).doesNotContain(SECRET);

        variables.put("SEMANODE_TLS_CERT", "-----BEGIN EC PRIVATE KEY-----\n" + SECRET);
        assertInvalid("contains PEM data");
        variables.clear();
        builder.tokenFile(Path.of(SECRET));
        assertInvalid("no such file");
    }

    @Test
    void ignoresTlsVariablesOnlyForExplicitPlaintextEndpoints() {
        variables.put("SEMANODE_TLS_CA", dir + "/missing.pem");
        assertInvalid("cannot read the CA file " + dir + "/missing.pem: no such file");
        variables.put("SEMANODE_ENDPOINTS", "http://n1");
        assertInvalid("no endpoint uses TLS");
        builder.endpoints("http://n1");
        assertThat(settings().endpoints()).noneMatch(Endpoint::tls);
    }

    @Test
    void rejectsInconsistentTlsSettings() throws Exception {
        variables.put("SEMANODE_TLS_KEY", "key.pem");
        assertInvalid("set SEMANODE_TLS_CERT");
        variables.clear();
        builder.serverName("node.sema");
        assertInvalid("serverName has no effect");
        builder.sslContext(SSLContext.getInstance("TLS"));
        assertInvalid("not initialized");
        builder.serverName("*.sema");
        assertInvalid("must be a host name");
        builder.ca(Path.of("ca.pem"));
        assertInvalid("sslContext replaces ca");
    }

    @Test
    void rejectsServerNameVariableWithoutTls() {
        variables.put("SEMANODE_TLS_SERVER_NAME", "node.sema");
        assertInvalid("serverName has no effect");

        builder.endpoints("http://n1"); // the program selects plaintext, whatever the variables are
        assertThat(settings().serverName()).isNull();
    }

    @Test
    void rejectsEndpointsOfWhichOnlySomeUseTls() {
        variables.put("SEMANODE_ENDPOINTS", "https://n1:7362,n2:7362");
        assertInvalid("n2:7362 has no TLS");
    }

    @Test
    void defaultOwnerIsHostAndProcess() throws Exception {
        String host = LocalCluster.run(List.of("uname", "-n")).strip();
        assertThat(settings().owner())
                .isEqualTo(host + ":" + ProcessHandle.current().pid());
    }

    @Test
    void defaultOwnerIsValidForEveryHostName() {
        assertThat(Settings.owner("\0\n", 7)).isEqualTo("unknown:7");
        String owner = Settings.owner("a\ud800\t".repeat(300), Long.MAX_VALUE);
        assertThat(Text.checkOwner(owner).getBytes(UTF_8)).hasSizeLessThanOrEqualTo(256);
    }

    private Settings settings() {
        return Settings.of(builder.given());
    }

    private String token() {
        return settings().credentials().load().token();
    }

    private ThrowableAssertAlternative<InvalidRequestException> assertInvalid(String reason) {
        return assertThatExceptionOfType(InvalidRequestException.class)
                .isThrownBy(this::settings)
                .withMessageContaining(reason)
                .withMessageNotContaining(SECRET.substring(0, 16))
                .withNoCause();
    }
}
