package io.github.semanode;

import java.util.regex.Pattern;

/** Keeps access tokens and private keys out of messages and DNS queries. */
final class Secrets {
    private static final Pattern TOKEN = Pattern.compile("sema_[\\w-]{48}");
    /** It also matches most of a token, but not a long name such as those of Docker Compose, which has no capitals. */
    private static final Pattern MISPLACED_TOKEN = Pattern.compile("sema_(?=[\\w-]*[A-Z])[\\w-]{32}");

    private Secrets() {}

    /** Returns a token without the white space around it. */
    static String checkToken(String source, String text) {
        String token = text.strip();
        if (!TOKEN.matcher(token).matches()) {
            throw new InvalidRequestException(
                    source
                            + " does not contain an access token: expected sema_ and 48 characters, from \"semanode token new\"");
        }
        return token;
    }

    /** Throws if a setting that messages may show contains a secret. */
    static void reject(String setting, String value) {
        if (MISPLACED_TOKEN.matcher(value).find()) {
            throw new InvalidRequestException(
                    setting + " contains an access token: pass it as token (SEMANODE_AUTH_TOKEN)");
        }
        if (value.contains("-----BEGIN")) {
            throw new InvalidRequestException(setting + " contains PEM data: write that to a file, and pass its path");
        }
    }
}
