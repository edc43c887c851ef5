package io.github.semanode.internal.runtime;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.semanode.InvalidRequestException;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Objects;

/** Checks, quotes and hashes lock names and owners. */
public final class Text {
    public static final int MAX_OWNER_BYTES = 256;
    private static final int MAX_NAME_BYTES = 512;

    private Text() {}

    public static String checkName(String name) {
        return check("name", name, MAX_NAME_BYTES);
    }

    public static String checkOwner(String owner) {
        return check("owner", owner, MAX_OWNER_BYTES);
    }

    public static int utf8Length(String text) {
        return text.getBytes(UTF_8).length;
    }

    /** Returns the longest prefix of whole characters that has at most this many bytes of UTF-8. */
    public static String shorten(String text, int maxBytes) {
        String prefix = text;
        while (utf8Length(prefix) > maxBytes) {
            prefix = prefix.substring(0, prefix.offsetByCodePoints(prefix.length(), -1));
        }
        return prefix;
    }

    public static String quote(String text) {
        return '"' + text + '"';
    }

    public static byte[] sha256(String text) {
        try {
            return MessageDigest.getInstance("SHA-256").digest(text.getBytes(UTF_8));
        } catch (NoSuchAlgorithmException e) {
            throw new IllegalStateException("every Java platform must provide SHA-256", e);
        }
    }

    private static String check(String argument, String text, int maxBytes) {
        int bytes = utf8Length(Objects.requireNonNull(text, argument));
        if (bytes == 0 || bytes > maxBytes) {
            throw new InvalidRequestException(
                    argument + " must have 1 to " + maxBytes + " bytes of UTF-8, not " + bytes);
        }
        for (int i = 0; i < text.length(); i = text.offsetByCodePoints(i, 1)) {
            int type = Character.getType(text.codePointAt(i));
            if (type == Character.CONTROL) {
                throw new InvalidRequestException(argument + " must not have a control character, as at index " + i);
            }
            if (type == Character.SURROGATE) { // it would be encoded as "?", so different names would be one lock
                throw new InvalidRequestException(argument + " must not have an unpaired surrogate, as at index " + i);
            }
        }
        return text;
    }
}
