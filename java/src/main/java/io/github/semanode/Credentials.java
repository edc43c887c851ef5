package io.github.semanode;

import org.jspecify.annotations.Nullable;

/** The access token and the TLS context of a client. It is safe for concurrent use. */
final class Credentials {
    /** The credentials at one time. */
    record Snapshot(@Nullable String token) {}

    private final Snapshot current;

    Credentials(@Nullable String token) {
        this.current = new Snapshot(token);
    }

    boolean hasFiles() {
        return false;
    }

    /** Reads the files again. It returns the same instance while they are unchanged or unreadable, and never throws. */
    Snapshot load() {
        return current;
    }
}
