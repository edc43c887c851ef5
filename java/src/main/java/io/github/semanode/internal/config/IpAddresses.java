package io.github.semanode.internal.config;

import java.net.InetAddress;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/** Parses IP addresses without the risk of a DNS lookup. */
public final class IpAddresses {
    private static final String OCTET = "(25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)";
    private static final Pattern V4 = Pattern.compile(OCTET + "(\\." + OCTET + "){3}");
    private static final Pattern V6 = Pattern.compile("\\p{XDigit}*:[\\p{XDigit}:.]+(%[\\w.-]+)?");

    private IpAddresses() {}

    /** Returns the address without its zone, or null if the text is not an IP address. */
    public static @Nullable InetAddress parse(String text) {
        try {
            if (V4.matcher(text).matches()) {
                return InetAddress.ofLiteral(text);
            }
            if (V6.matcher(text).matches()) {
                return InetAddress.ofLiteral(text.replaceFirst("%.*", ""));
            }
            return null;
        } catch (IllegalArgumentException malformed) {
            return null;
        }
    }
}
