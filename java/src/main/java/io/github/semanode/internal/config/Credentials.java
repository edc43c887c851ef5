package io.github.semanode.internal.config;

import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/** The access token and the TLS settings of a client. It is safe for concurrent use. */
public final class Credentials {
    /** The credentials at one time. */
    public record Snapshot(@Nullable String token, Tls tls) {
        @Override
        public String toString() {
            return "credentials";
        }
    }

    private final @Nullable Supplier<String> token;
    private final Supplier<Tls> tls;
    private final boolean hasFiles;

    private final Lock loading = new ReentrantLock();
    private volatile Snapshot current;

    Credentials(@Nullable Supplier<String> token, Supplier<Tls> tls, boolean hasFiles) {
        this.token = token;
        this.tls = tls;
        this.hasFiles = hasFiles;
        this.current = new Snapshot(token == null ? null : token.get(), tls.get());
    }

    boolean hasToken() {
        return token != null;
    }

    public boolean hasFiles() {
        return hasFiles;
    }

    /** Reads the files again. It returns the same instance while they are unchanged or unreadable, and never throws. */
    public Snapshot load() {
        if (!loading.tryLock()) {
            return current; // a file system that hangs must not block every new connection
        }
        try {
            Snapshot latest = new Snapshot(token == null ? null : token.get(), tls.get());
            if (!latest.equals(current)) {
                current = latest;
            }
            return current;
        } finally {
            loading.unlock();
        }
    }
}
