package io.github.semanode.internal.runtime;

import static io.github.semanode.internal.runtime.Timeouts.MILLISECOND;
import static io.github.semanode.internal.runtime.Timeouts.SECOND;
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
public final class Clock {
    /** The system's clocks, in nanoseconds. Tests replace them. */
    public interface Source {
        default long monotonic() {
            return System.nanoTime();
        }

        default long wall() {
            return System.currentTimeMillis() * MILLISECOND;
        }

        /** Returns the time since boot, including suspensions, if the system reports it. */
        default OptionalLong uptime() {
            try {
                double seconds = Double.parseDouble(read("/proc/uptime").split(" ", 2)[0]);
                return OptionalLong.of((long) (seconds * SECOND));
            } catch (NumberFormatException notLinux) {
                return OptionalLong.empty();
            }
        }

        /** Identifies the boot from which the monotonic clock and the uptime count, or is empty. */
        default String bootId() {
            return read("/proc/sys/kernel/random/boot_id");
        }

        private static String read(String path) {
            // An interrupt would close a channel, but has no effect on this stream.
            try (InputStream file = new FileInputStream(path)) {
                return new String(file.readAllBytes(), US_ASCII);
            } catch (IOException notLinux) {
                return "";
            }
        }
    }

    /** How far the other clocks are ahead of the monotonic one. */
    private record Reading(long wallLead, OptionalLong uptimeLead, String bootId) {}

    /** The last reading, the sum of the gaps so far, and the counts of the long ones. */
    private record State(Reading reading, long offset, int pauses, int wallJumps) {}

    /** Smaller differences are noise: the uptime has a resolution of 10 ms, and the wall clock of up to 16 ms. */
    private static final long TOLERANCE = 20 * MILLISECOND;
    /** A shorter gap is too short to save and restore a process. */
    private static final long PAUSE = SECOND;
    /** A reading that takes longer was preempted, and is repeated. */
    private static final long MAX_READING_TIME = 5 * MILLISECOND;

    private static final int MAX_READINGS = 10;

    private final Source source;
    private volatile State state;

    public Clock(Source source) {
        this.source = source;
        this.state = new State(read(), -source.monotonic(), 0, 0);
    }

    public long now() {
        State known = state;
        long wall = source.wall();
        long monotonic = source.monotonic();
        if (Math.abs(wall - monotonic - known.reading.wallLead) <= TOLERANCE) {
            return monotonic + known.offset;
        }
        return addGap();
    }

    /** Returns the number of long gaps so far. After each, this process may be one of several restored copies. */
    public int pauses() {
        now();
        return state.pauses;
    }

    /** Like {@link #pauses}, but also counts unconfirmed gaps. A restored virtual machine shows no more than those. */
    public int wallJumps() {
        now();
        return state.wallJumps;
    }

    private synchronized long addGap() {
        State before = state;
        Reading reading = read();
        long gap = gap(before.reading, reading);
        boolean paused = gap >= PAUSE || !reading.bootId.equals(before.reading.bootId);
        boolean jumped = paused || reading.wallLead - before.reading.wallLead >= PAUSE;
        state = new State(
                reading, before.offset + gap, before.pauses + (paused ? 1 : 0), before.wallJumps + (jumped ? 1 : 0));
        return source.monotonic() + state.offset;
    }

    private static long gap(Reading before, Reading after) {
        long wallGain = Math.max(0, after.wallLead - before.wallLead);
        if (before.uptimeLead.isEmpty() || after.uptimeLead.isEmpty()) {
            return wallGain;
        }
        long uptimeGain = after.uptimeLead.getAsLong() - before.uptimeLead.getAsLong();
        boolean sameBoot = after.bootId.equals(before.bootId);
        boolean onlyWallClockChanged = sameBoot && Math.abs(uptimeGain) <= TOLERANCE;
        return onlyWallClockChanged ? 0 : Math.max(wallGain, uptimeGain);
    }

    private Reading read() {
        String bootId = source.bootId();
        for (int readings = 1; ; readings++) {
            long start = source.monotonic();
            long wall = source.wall();
            OptionalLong uptime = source.uptime();
            boolean prompt = source.monotonic() - start <= MAX_READING_TIME;
            if (prompt || readings == MAX_READINGS) {
                OptionalLong uptimeLead = uptime.isPresent() ? OptionalLong.of(uptime.getAsLong() - start) : uptime;
                return new Reading(wall - start, uptimeLead, bootId);
            }
        }
    }
}
