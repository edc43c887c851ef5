package io.github.semanode;

import java.io.InterruptedIOException;
import java.nio.channels.ClosedByInterruptException;
import java.nio.channels.FileLockInterruptionException;
import java.util.concurrent.CancellationException;
import org.jspecify.annotations.Nullable;

/** Distinguishes work that has stopped at its notification from work whose cleanup has failed. */
final class Notifications {
    /** Limits the search, because causes can form a cycle. */
    private static final int MAX_DEPTH = 10;

    private Notifications() {}

    /** Reports whether an exception is or wraps a notification to stop, and has suppressed no other exception. */
    static boolean isOnlyNotification(Throwable thrown) {
        return isOnlyNotification(thrown, MAX_DEPTH);
    }

    private static boolean isOnlyNotification(@Nullable Throwable thrown, int depth) {
        if (thrown == null || depth == 0) {
            return false;
        }
        for (Throwable suppressed : thrown.getSuppressed()) { // such as a failed close in try-with-resources
            if (!isOnlyNotification(suppressed, depth - 1)) {
                return false;
            }
        }
        return isNotification(thrown) || isOnlyNotification(thrown.getCause(), depth - 1);
    }

    private static boolean isNotification(Throwable thrown) {
        boolean isInterrupt = thrown instanceof InterruptedException
                || thrown instanceof ClosedByInterruptException
                || thrown instanceof FileLockInterruptionException
                || thrown.getClass() == InterruptedIOException.class; // its subclasses are mostly timeouts
        boolean isRejectedWrite = thrown instanceof StaleTokenException;
        boolean isFailedCheck = thrown instanceof LockLostException && !isRejectedWrite;
        return isInterrupt || isFailedCheck || thrown instanceof CancellationException;
    }
}
