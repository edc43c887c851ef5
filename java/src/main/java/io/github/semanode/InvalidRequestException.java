package io.github.semanode;

import org.jspecify.annotations.Nullable;

/** An argument or a setting is invalid. */
public final class InvalidRequestException extends SemaException {
    private static final long serialVersionUID = 1;

    /** Creates an exception that concerns no particular lock. */
    public InvalidRequestException(String message) {
        this(message, null);
    }

    /** Creates an exception for the given lock, or for none if the name is null. */
    public InvalidRequestException(String message, @Nullable String lockName) {
        super(message, lockName);
    }
}
