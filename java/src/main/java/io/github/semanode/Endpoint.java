package io.github.semanode;

import java.net.InetAddress;
import java.util.Locale;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/**
 * The address of a node or of a load balancer.
 *
 * @param host a name, or an IP address without brackets
 */
record Endpoint(String host, int port, boolean tls) {
    private static final int DEFAULT_PORT = 7362;
    private static final int MAX_PORT = 65_535;
    private static final String SYNTAX = "use HOST, HOST:PORT or https://HOST:PORT";

    private static final Pattern URL = Pattern.compile("(?i)(?:(?<scheme>https?|grpcs?|tcp|tls|dns):/{2,3})?"
            + "(?:\\[(?<ip>[^\\]]+)]|(?<name>[\\w.-]*))(?::(?<port>\\d{1,5}))?(?<path>/[^:]*)?");
    private static final Pattern NAME = Pattern.compile("[\\w.-]*[a-zA-Z_][\\w.-]*");
    private static final int MAX_NAME_LENGTH = 254;

    /**
     * Parses [SCHEME://]HOST[:PORT], in which an empty host means this machine. It looks up no name.
     *
     * @param tlsByDefault whether the endpoint uses TLS if its scheme does not decide that
     */
    static Endpoint parse(String text, boolean tlsByDefault) {
        Secrets.reject("an endpoint", text);
        if (text.contains("@")) {
            throw new InvalidRequestException(
                    "an endpoint contains @: remove the user name and password, which nodes do not use");
        }
        if (IpAddresses.parse(text) != null) {
            return new Endpoint(text, DEFAULT_PORT, tlsByDefault);
        }
        Matcher url = URL.matcher(text);
        if (!url.matches()) {
            throw invalid(text, SYNTAX);
        }
        String path = Objects.requireNonNullElse(url.group("path"), "");
        if (!path.replace("/", "").isEmpty()) {
            throw invalid(text, "remove the path, because this client uses gRPC, which has no base path");
        }
        String scheme = Objects.requireNonNullElse(url.group("scheme"), "").toLowerCase(Locale.ROOT);
        int port = url.group("port") == null ? defaultPort(scheme) : Integer.parseInt(url.group("port"));
        if (port < 1 || port > MAX_PORT) {
            throw invalid(text, "the port must be 1 to " + MAX_PORT);
        }
        String host = validHost(url);
        if (host == null) {
            throw invalid(text, SYNTAX);
        }
        return new Endpoint(host, port, usesTls(scheme, tlsByDefault));
    }

    /** Returns HOST:PORT, as nodes report their leader. */
    String address() {
        return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
    }

    boolean isLoopback() {
        InetAddress ip = IpAddresses.parse(host);
        return ip == null ? host.equalsIgnoreCase("localhost") : ip.isLoopbackAddress();
    }

    private static @Nullable String validHost(Matcher url) {
        String ip = url.group("ip");
        if (ip != null) {
            return IpAddresses.parse(ip) == null ? null : ip;
        }
        String name = url.group("name");
        if (name.isEmpty()) {
            return url.group("port") == null ? null : "127.0.0.1";
        }
        if (name.equalsIgnoreCase("localhost.")) {
            return "localhost"; // /etc/hosts lacks the form with the dot, and DNS could return any address
        }
        boolean isName = name.length() <= MAX_NAME_LENGTH && NAME.matcher(name).matches();
        return isName || IpAddresses.parse(name) != null ? name : null;
    }

    private static int defaultPort(String scheme) {
        return switch (scheme) {
            case "http" -> 80;
            case "https" -> 443;
            default -> DEFAULT_PORT;
        };
    }

    private static boolean usesTls(String scheme, boolean byDefault) {
        return switch (scheme) {
            case "https", "grpcs", "tls" -> true;
            case "http", "grpc", "tcp" -> false;
            default -> byDefault;
        };
    }

    private static InvalidRequestException invalid(String text, String fix) {
        return new InvalidRequestException("invalid endpoint " + Text.quote(text) + ": " + fix);
    }
}
