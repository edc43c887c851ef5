package io.github.semanode;

import static io.github.semanode.Timeouts.MILLISECOND;
import static io.github.semanode.Timeouts.SECOND;
import static java.nio.charset.StandardCharsets.US_ASCII;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.util.OptionalLong;

/**
 * The time of leases and timers, in nanoseconds since the client was built. It is safe for concurrent use.
 *
 * <p>{@link System#nanoTime} stops while the machine is suspended or the process is saved in a checkpoint. The wall
 * clock reveals such a gap, but can also be set. Where the system reports its uptime, that separates the two cases.
 */
final class Clock {
    /** The system's clocks, in nanoseconds. Tests replace them. */
    interface Source {
        default long monotonic() {
            return System.nanoTime();
        }

        default long wall() {
            return System.currentTimeMillis() * MILLISECOND;
        }

        /** Returns the time since boot, including suspensions, if the system reports it. */
        default OptionalLong uptime() {
            // An interrupt would close a channel, but has no effect on this stream.
            try (InputStream file = new FileInputStream("/proc/uptime")) {
                String text = new String(file.readAllBytes(), US_ASCII);
                double seconds = Double.parseDouble(text.split(" ", 2)[0]);
                return OptionalLong.of((long) (seconds * SECOND));
            } catch (IOException | NumberFormatException notLinux) {
                return OptionalLong.empty();
            }
        }
    }

    /** How far the other clocks are ahead of the monotonic one, and the gaps that have been found so far. */
    private record State(long wallLead, OptionalLong uptimeLead, long offset, int pauses) {}

    /** Smaller differences are noise: the uptime has a resolution of 10 ms, and the wall clock of up to 16 ms. */
    private static final long TOLERANCE = 20 * MILLISECOND;
    /** A shorter gap is too short to save and restore a process. */
    private static final long PAUSE = SECOND;
    /** A reading that takes longer was preempted, and is repeated. */
    private static final long MAX_READING_TIME = 5 * MILLISECOND;

    private static final int MAX_READINGS = 10;

    private final Source source;
    private volatile State state;

    Clock(Source source) {
        this.source = source;
        this.state = measure(-source.monotonic(), 0);
    }

    long now() {
        State known = state;
        long wall = source.wall();
        long monotonic = source.monotonic();
        if (Math.abs(wall - monotonic - known.wallLead) <= TOLERANCE) {
            return monotonic + known.offset;
        }
        return addGap();
    }

    /** Returns the number of long gaps so far. After each, this process may be one of several restored copies. */
    int pauses() {
        now();
        return state.pauses;
    }

    private synchronized long addGap() {
        State before = state;
        State after = measure(before.offset, before.pauses);
        long gap = gap(before, after);
        int pauses = gap >= PAUSE ? before.pauses + 1 : before.pauses;
        state = new State(after.wallLead, after.uptimeLead, before.offset + gap, pauses);
        return source.monotonic() + state.offset;
    }

    private static long gap(State before, State after) {
        long wallGain = Math.max(0, after.wallLead - before.wallLead);
        if (before.uptimeLead.isEmpty() || after.uptimeLead.isEmpty()) {
            return wallGain;
        }
        long uptimeGain = after.uptimeLead.getAsLong() - before.uptimeLead.getAsLong();
        boolean onlyWallClockChanged = Math.abs(uptimeGain) <= TOLERANCE;
        if (onlyWallClockChanged) {
            return 0;
        }
        return Math.max(wallGain, uptimeGain); // the uptime is arbitrary after a restore on another machine
    }

    private State measure(long offset, int pauses) {
        for (int readings = 1; ; readings++) {
            long start = source.monotonic();
            long wall = source.wall();
            OptionalLong uptime = source.uptime();
            boolean prompt = source.monotonic() - start <= MAX_READING_TIME;
            if (prompt || readings == MAX_READINGS) {
                OptionalLong uptimeLead = uptime.isPresent() ? OptionalLong.of(uptime.getAsLong() - start) : uptime;
                return new State(wall - start, uptimeLead, offset, pauses);
            }
        }
    }
}
