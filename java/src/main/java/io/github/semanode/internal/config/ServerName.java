package io.github.semanode.internal.config;

import io.github.semanode.InvalidRequestException;
import java.net.InetAddress;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Collection;
import java.util.List;
import java.util.Locale;

/**
 * The host name or IP address that a node's certificate must cover. The rules are those of Go. The JDK would also
 * accept the common name and partial wildcards, and would reject names with underscores.
 *
 * @param host a name in lower case without a final dot, or an IP address without a zone
 */
public record ServerName(String host) {
    // The types of subject alternative names.
    private static final Integer DNS_NAME = 2;
    private static final Integer IP_ADDRESS = 7;

    /** Parses the setting, and ignores its port, if any. */
    public static ServerName parse(String text) {
        Secrets.reject("serverName", text);
        InetAddress ip = IpAddresses.parse(text.strip());
        if (ip != null) {
            return new ServerName(ip.getHostAddress());
        }
        try {
            return of(Endpoint.parse(text.strip(), true));
        } catch (InvalidRequestException e) {
            throw new InvalidRequestException(
                    "serverName (SEMANODE_TLS_SERVER_NAME) must be a host name or an IP address, such as node.sema");
        }
    }

    public static ServerName of(Endpoint endpoint) {
        InetAddress ip = IpAddresses.parse(endpoint.host());
        return new ServerName(ip == null ? normalize(endpoint.host()) : ip.getHostAddress());
    }

    /** Throws unless one of the certificate's subject alternative names covers this name. */
    public void check(X509Certificate certificate) throws CertificateException {
        Collection<List<?>> names = certificate.getSubjectAlternativeNames();
        if (names == null || names.stream().noneMatch(name -> matches(name.get(0), String.valueOf(name.get(1))))) {
            throw new CertificateException(
                    "it is not valid for " + host + ": check endpoints and serverName (SEMANODE_TLS_SERVER_NAME)");
        }
    }

    private boolean matches(Object type, String name) {
        InetAddress ip = IpAddresses.parse(host);
        if (ip != null) {
            return IP_ADDRESS.equals(type) && ip.equals(IpAddresses.parse(name));
        }
        if (!DNS_NAME.equals(type)) {
            return false;
        }
        String pattern = normalize(name);
        int endOfFirstLabel = host.indexOf('.');
        boolean matchesWildcard = endOfFirstLabel > 0 && pattern.equals("*" + host.substring(endOfFirstLabel));
        return matchesWildcard || pattern.equals(host);
    }

    private static String normalize(String name) {
        return name.toLowerCase(Locale.ROOT).replaceFirst("\\.$", "");
    }
}
