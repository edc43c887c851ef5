package io.github.semanode.internal.config;

import io.github.semanode.InvalidRequestException;
import io.github.semanode.internal.runtime.Text;
import java.net.InetAddress;
import java.net.MalformedURLException;
import java.net.URL;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The address of a node or of a load balancer.
 *
 * <p>The clients of all languages must parse it in the same way, and tests/conformance/endpoints.json has their test cases.
 *
 * @param host a name, or an IP address without brackets
 */
public record Endpoint(String host, int port, boolean tls) {
    private static final int DEFAULT_PORT = 7362;
    private static final int MAX_PORT = 65_535;
    private static final String SYNTAX = "use HOST, HOST:PORT or https://HOST:PORT, with an IPv6 address in brackets";

    private static final Pattern SCHEME = Pattern.compile("(?i)^(https?|grpcs|tls)://");
    private static final Pattern PORT_NAME = Pattern.compile("(?i)([^/]*:)(https?)");
    /** A query, a fragment, and an empty or signed port, which URL would accept. */
    private static final Pattern UNSUPPORTED = Pattern.compile("[?#]|:([/+-]|$)");

    private static final Pattern NAME = Pattern.compile("[\\w.-]+");
    /** Some resolvers read a name with this suffix as an IPv4 address. */
    private static final Pattern NUMERIC_SUFFIX = Pattern.compile("(^|\\.)\\d+\\.?$");

    private static final int MAX_NAME_LENGTH = 254;

    /**
     * Parses [SCHEME://]HOST[:PORT], in which an empty host means this machine. It looks up no name.
     *
     * @param tlsByDefault whether the endpoint uses TLS if its scheme does not decide that
     */
    public static Endpoint parse(String text, boolean tlsByDefault) {
        Secrets.reject("an endpoint", text);
        if (text.contains("@")) {
            throw new InvalidRequestException(
                    "an endpoint contains @: remove the user name and password, which nodes do not use");
        }
        Matcher prefix = SCHEME.matcher(text);
        String scheme = prefix.find() ? prefix.group(1).toLowerCase(Locale.ROOT) : "";
        URL url = toUrl(text);
        if (!url.getPath().replace("/", "").isEmpty()) {
            throw invalid(text, "remove the path, because this client uses gRPC, which has no base path");
        }
        int port = url.getPort() < 0 ? defaultPort(scheme) : url.getPort();
        if (port < 1 || port > MAX_PORT) {
            throw invalid(text, "the port must be 1 to " + MAX_PORT);
        }
        String host = url.getHost().replaceAll("^\\[|]$", "");
        if (!isHost(host)) {
            throw invalid(text, SYNTAX);
        }
        boolean tls = scheme.isEmpty() ? tlsByDefault : !scheme.equals("http");
        return new Endpoint(host, port, tls);
    }

    /** Returns HOST:PORT, as nodes report their leader. */
    public String address() {
        return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
    }

    boolean isLoopback() {
        InetAddress ip = IpAddresses.parse(host);
        return ip == null ? host.equalsIgnoreCase("localhost") : ip.isLoopbackAddress();
    }

    /** Returns the address with the scheme http. */
    @SuppressWarnings("deprecation") // the replacement is URI, which rejects host names with underscores
    private static URL toUrl(String text) {
        String rest = SCHEME.matcher(withPortNumber(text)).replaceFirst("");
        if (UNSUPPORTED.matcher(rest).find()) {
            throw invalid(text, SYNTAX);
        }
        try {
            return new URL("http://" + rest.replaceFirst("^:", "127.0.0.1:"));
        } catch (MalformedURLException e) {
            throw invalid(text, SYNTAX);
        }
    }

    private static String withPortNumber(String text) {
        Matcher named = PORT_NAME.matcher(text);
        return named.matches() ? named.group(1) + defaultPort(named.group(2).toLowerCase(Locale.ROOT)) : text;
    }

    private static boolean isHost(String host) {
        boolean isName = host.length() <= MAX_NAME_LENGTH
                && NAME.matcher(host).matches()
                && !NUMERIC_SUFFIX.matcher(host).find();
        return isName || IpAddresses.parse(host) != null;
    }

    private static int defaultPort(String scheme) {
        return switch (scheme) {
            case "http" -> 80;
            case "https" -> 443;
            default -> DEFAULT_PORT;
        };
    }

    private static InvalidRequestException invalid(String text, String fix) {
        return new InvalidRequestException("invalid endpoint " + Text.quote(text) + ": " + fix);
    }
}
