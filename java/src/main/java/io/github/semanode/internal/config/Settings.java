package io.github.semanode.internal.config;

import io.github.semanode.InvalidRequestException;
import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Objects;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/**
 * The validated settings of a client. Those of the builder take precedence over the variables.
 *
 * @param serverName the name to verify in certificates, or null for each endpoint's host
 */
public record Settings(
        List<Endpoint> endpoints,
        Credentials credentials,
        @Nullable ServerName serverName,
        String owner,
        Resolver resolver) {
    /** What the program has set in the builder. */
    public static final class Given {
        public @Nullable List<String> endpoints;

        public @Nullable String token;

        public @Nullable Path tokenFile;

        public @Nullable Path ca;

        public @Nullable Path cert;

        public @Nullable Path key;

        public @Nullable SSLContext sslContext;

        public @Nullable String serverName;

        public @Nullable String owner;

        public Function<String, @Nullable String> environment = System::getenv;
        public Resolver resolver = host -> List.of(InetAddress.getAllByName(host));
    }

    /** Looks up the addresses of a host, of which there is at least one. */
    public interface Resolver {
        List<InetAddress> resolve(String host) throws UnknownHostException;
    }

    private static final Pattern SEPARATORS = Pattern.compile("[\\s,]+");
    private static final Path KERNEL_HOST_NAME = Path.of("/proc/sys/kernel/hostname");
    private static final int MAX_HOST_NAME = 200;

    /** Validates the settings and reads their files. It does not use the network. */
    public static Settings of(Given given) {
        Variables variables = new Variables(given.environment);
        List<String> addresses = addresses(given, variables);
        boolean allPlaintext = parse(addresses, true).stream().noneMatch(Endpoint::tls);
        boolean overridesTls = given.endpoints != null && allPlaintext;
        Variables tlsVariables = overridesTls ? Variables.NONE : variables;
        Tls.Sources tls = tlsSources(given, tlsVariables);
        List<Endpoint> endpoints = parse(addresses, tls.enablesTls());
        String name = given.serverName == null ? tlsVariables.text("SEMANODE_TLS_SERVER_NAME") : given.serverName;
        ServerName serverName = name == null ? null : ServerName.parse(name);
        checkTls(endpoints, tls, serverName);

        Credentials credentials = credentials(given, variables, tls);
        if (credentials.hasToken()) {
            endpoints.forEach(Settings::checkMayReceiveToken);
        }
        String owner = given.owner == null ? defaultOwner(variables) : given.owner;
        return new Settings(endpoints, credentials, serverName, owner, given.resolver);
    }

    /** Returns HOST:PID, which is a valid owner whatever the host name is. */
    public static String owner(String hostName, long pid) {
        String printable = hostName.replaceAll("[^!-~]", "");
        String host = printable.substring(0, Math.min(printable.length(), MAX_HOST_NAME));
        return (host.isEmpty() ? "unknown" : host) + ":" + pid;
    }

    private static List<String> addresses(Given given, Variables variables) {
        String list = given.endpoints == null
                ? Objects.requireNonNullElse(variables.text("SEMANODE_ENDPOINTS"), "127.0.0.1")
                : String.join(",", given.endpoints);
        List<String> addresses = SEPARATORS
                .splitAsStream(list)
                .map(Variables::unquote)
                .filter(address -> !address.isEmpty())
                .toList();
        if (addresses.isEmpty()) {
            throw new InvalidRequestException("endpoints must contain the address of at least one node");
        }
        return addresses;
    }

    private static List<Endpoint> parse(List<String> addresses, boolean tlsByDefault) {
        return addresses.stream()
                .map(address -> Endpoint.parse(address, tlsByDefault))
                .distinct()
                .toList();
    }

    private static Tls.Sources tlsSources(Given given, Variables variables) {
        if (given.sslContext != null) {
            if (given.ca != null || given.cert != null) {
                throw new InvalidRequestException("sslContext replaces ca and certificate: set only one of the two");
            }
            return new Tls.Sources(given.sslContext, null, null, null);
        }
        Path ca = given.ca == null ? variables.path("SEMANODE_TLS_CA") : given.ca;
        Path cert = given.cert == null ? variables.path("SEMANODE_TLS_CERT") : given.cert;
        Path key = given.key == null ? variables.path("SEMANODE_TLS_KEY") : given.key;
        if (key != null && cert == null) {
            throw new InvalidRequestException("SEMANODE_TLS_KEY is set without its certificate: set SEMANODE_TLS_CERT");
        }
        return new Tls.Sources(null, ca, cert, key == null ? cert : key);
    }

    /** Rejects settings that imply TLS, but would leave a connection without it. */
    private static void checkTls(List<Endpoint> endpoints, Tls.Sources tls, @Nullable ServerName serverName) {
        boolean usesTls = endpoints.stream().anyMatch(Endpoint::tls);
        if (tls.enablesTls() && !usesTls) {
            throw new InvalidRequestException(
                    "the TLS settings have no effect because no endpoint uses TLS: use https://, or no scheme");
        }
        if (serverName != null && !usesTls) {
            throw new InvalidRequestException("serverName has no effect because no endpoint uses TLS:"
                    + " set ca (SEMANODE_TLS_CA), or remove serverName (SEMANODE_TLS_SERVER_NAME)");
        }
        for (Endpoint endpoint : endpoints) {
            if (usesTls && !endpoint.tls() && !endpoint.isLoopback()) {
                throw new InvalidRequestException("endpoint " + endpoint.address()
                        + " has no TLS, although another has: use https:// for all endpoints");
            }
        }
    }

    private static Credentials credentials(Given given, Variables variables, Tls.Sources tls) {
        boolean isExplicit = given.token != null || given.tokenFile != null;
        Path tokenFile = isExplicit ? given.tokenFile : variables.path("SEMANODE_TOKEN_FILE");
        Supplier<String> token;
        if (tokenFile != null) {
            token = reloadedToken(CredentialFile.secret("token", tokenFile));
        } else if (isExplicit) {
            token = fixedToken("token", given.token);
        } else {
            token = fixedToken("SEMANODE_AUTH_TOKEN", variables.text("SEMANODE_AUTH_TOKEN"));
        }
        return new Credentials(token, Tls.load(tls), tokenFile != null || tls.hasFiles());
    }

    private static Supplier<String> reloadedToken(CredentialFile file) {
        return new Reloader<>(List.of(file), read -> Secrets.checkToken(file.toString(), read.apply(file)));
    }

    private static @Nullable Supplier<String> fixedToken(String source, @Nullable String text) {
        if (text == null) {
            return null;
        }
        String token = Secrets.checkToken(source, text);
        return () -> token;
    }

    private static void checkMayReceiveToken(Endpoint endpoint) {
        if (!endpoint.tls() && !endpoint.isLoopback()) {
            throw new InvalidRequestException("refusing to send the access token to " + endpoint.address()
                    + " without TLS: set ca (SEMANODE_TLS_CA), or use https://");
        }
    }

    private static String defaultOwner(Variables variables) {
        return owner(hostName(variables), ProcessHandle.current().pid());
    }

    /**
     * Returns the host name, which is empty if it is unknown. On Linux, it is that of gethostname(2). It avoids {@link
     * InetAddress#getLocalHost}, which resolves the name and can block for seconds or fail.
     */
    public static String hostName(Variables variables) {
        try {
            return Files.readString(KERNEL_HOST_NAME).stripTrailing();
        } catch (IOException notLinux) {
            String unixName = Objects.requireNonNullElse(variables.text("HOSTNAME"), "");
            return Objects.requireNonNullElse(variables.text("COMPUTERNAME"), unixName);
        }
    }
}
