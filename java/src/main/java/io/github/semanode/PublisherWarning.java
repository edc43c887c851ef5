package io.github.semanode;

import java.util.Arrays;
import java.util.Set;
import java.util.concurrent.Flow;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/**
 * Logs the first block of a client that returns a reactive publisher, whose work starts only after the release. Such a
 * result is not rejected, because it may only wrap a finished value.
 */
final class PublisherWarning {
    /** Types are compared by name, because the client does not depend on Reactive Streams. */
    private static final Set<String> TYPES = Set.of("org.reactivestreams.Publisher", Flow.Publisher.class.getName());

    private final AtomicBoolean warned = new AtomicBoolean();

    void logIfPublisher(String lockName, @Nullable Object result) {
        if (result == null || !isPublisher(result.getClass())) {
            return;
        }
        if (warned.compareAndSet(false, true)) {
            Log.warn("the block of lock " + Text.quote(lockName)
                    + " returned a reactive publisher, whose work runs without the lock: use callAsync");
        }
    }

    private static boolean isPublisher(@Nullable Class<?> type) {
        if (type == null) {
            return false;
        }
        return TYPES.contains(type.getName())
                || isPublisher(type.getSuperclass())
                || Arrays.stream(type.getInterfaces()).anyMatch(PublisherWarning::isPublisher);
    }
}
