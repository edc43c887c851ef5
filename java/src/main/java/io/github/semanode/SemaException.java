package io.github.semanode;

import io.github.semanode.internal.config.Secrets;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/** The base class of the client's exceptions. */
public class SemaException extends RuntimeException {
    private static final long serialVersionUID = 1;

    /** The lock that the exception concerns, or null. */
    private final @Nullable String lockName;

    /** Creates an exception for the given lock, or for none if the name is null. */
    public SemaException(String message, @Nullable String lockName) {
        super(Secrets.hideTokens(message));
        this.lockName = Secrets.hideTokens(lockName);
    }

    /** Creates an exception that has a cause and concerns no particular lock. */
    public SemaException(String message, Throwable cause) {
        super(Secrets.hideTokens(message), cause);
        this.lockName = null;
    }

    /** Returns the lock that the exception concerns, if any. */
    public Optional<String> lockName() {
        return Optional.ofNullable(lockName);
    }
}
