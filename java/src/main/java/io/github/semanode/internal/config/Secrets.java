package io.github.semanode.internal.config;

import io.github.semanode.InvalidRequestException;
import java.nio.ByteBuffer;
import java.util.Base64;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.zip.CRC32C;
import org.jspecify.annotations.Nullable;

/** Keeps access tokens and private keys out of messages and DNS queries. */
public final class Secrets {
    private static final int MAX_TOKEN_LENGTH = 8192;
    private static final String JWT_HEADER_AND_CLAIMS = "eyJ[\\w-]{8,}\\.eyJ[\\w-]{8,}";
    private static final Pattern TOKEN = Pattern.compile("sema_[\\w-]{48}|" + JWT_HEADER_AND_CLAIMS + "\\.[\\w-]+");
    /** It also matches a truncated JWT. */
    private static final Pattern MISPLACED_JWT = Pattern.compile(JWT_HEADER_AND_CLAIMS + "(\\.[\\w-]*)?");
    /** It also matches most of a token, but not a long name such as those of Docker Compose, which has no capitals. */
    private static final Pattern MISPLACED_TOKEN = Pattern.compile("sema_(?=[\\w-]*[A-Z])[\\w-]{32}");
    /** The lookahead also finds a token that begins inside an earlier candidate. */
    private static final Pattern CANDIDATE = Pattern.compile("sema_(?=([\\w-]{48}))");

    private static final String HIDDEN = "(not shown)";

    private Secrets() {}

    /** Returns a token without the white space around it. */
    static String checkToken(String source, String text) {
        String token = text.strip();
        if (token.length() > MAX_TOKEN_LENGTH || !TOKEN.matcher(token).matches()) {
            String expected = "sema_ and 48 characters, from \"semanode token new\", or a signed JWT of at most 8 KiB";
            throw new InvalidRequestException(source + " does not contain an access token: expected " + expected);
        }
        return token;
    }

    /** Returns a message without the access tokens and JWTs in it, such as one that was passed as the name of a lock. */
    public static @Nullable String hideTokens(@Nullable String message) {
        if (message == null) {
            return null;
        }
        String hidden = message;
        Matcher candidate = CANDIDATE.matcher(message);
        while (candidate.find()) {
            String body = candidate.group(1);
            if (hasChecksum(body)) {
                hidden = hidden.replace("sema_" + body, HIDDEN);
            }
        }
        return MISPLACED_JWT.matcher(hidden).replaceAll(HIDDEN);
    }

    /** Distinguishes a token from an ordinary name, as the nodes do: its last four bytes are the CRC-32C of the others. */
    private static boolean hasChecksum(String body) {
        byte[] data = Base64.getUrlDecoder().decode(body);
        int checksumAt = data.length - Integer.BYTES;
        var crc = new CRC32C();
        crc.update(data, 0, checksumAt);
        return (int) crc.getValue() == ByteBuffer.wrap(data).getInt(checksumAt);
    }

    /** Throws if a setting that messages may show contains a secret. */
    static void reject(String setting, String value) {
        if (MISPLACED_TOKEN.matcher(value).find()
                || MISPLACED_JWT.matcher(value).find()) {
            throw new InvalidRequestException(
                    setting + " contains an access token: pass it as token (SEMANODE_AUTH_TOKEN)");
        }
        if (value.contains("-----BEGIN")) {
            throw new InvalidRequestException(setting + " contains PEM data: write that to a file, and pass its path");
        }
    }
}
