package io.github.semanode;

import org.jspecify.annotations.Nullable;

/** An argument or a setting is invalid. */
public final class InvalidRequestException extends SemaException {
    private static final long serialVersionUID = 1;

    InvalidRequestException(String message) {
        this(message, null);
    }

    InvalidRequestException(String message, @Nullable String lockName) {
        super(message, lockName);
    }
}
