package io.github.semanode.internal.runtime;

import static io.github.semanode.internal.runtime.Timeouts.SECOND;

import java.time.Duration;

/** Converts between nanoseconds and the durations of the API and of the protocol. */
public final class Durations {
    /** About 100 years. A longer duration counts as unlimited, so that no sum of times overflows. */
    private static final long MAX_SECONDS = 3_000_000_000L;

    private Durations() {}

    /** Returns the nanoseconds of a duration that is not negative, or {@link Timeouts#NEVER} for a very long one. */
    public static long toNanos(Duration duration) {
        return duration.toSeconds() > MAX_SECONDS ? Timeouts.NEVER : duration.toNanos();
    }

    public static com.google.protobuf.Duration toProto(long nanos) {
        return com.google.protobuf.Duration.newBuilder()
                .setSeconds(nanos / SECOND)
                .setNanos((int) (nanos % SECOND))
                .build();
    }

    public static long fromProto(com.google.protobuf.Duration duration) {
        if (duration.getSeconds() < 0) {
            return 0;
        }
        return Math.min(duration.getSeconds(), MAX_SECONDS) * SECOND + Math.max(0, duration.getNanos());
    }
}
