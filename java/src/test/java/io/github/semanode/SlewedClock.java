package io.github.semanode;

import io.github.semanode.internal.runtime.Clock;
import java.util.OptionalLong;

/** The system's clocks as NTP would slow them. It slews all of them alike. */
final class SlewedClock implements Clock.Source {
    private final Clock.Source system = new Clock.Source() {};

    private long ppm;
    private long changedAt;
    private long lagAtChange;
    private long lagOfLastReading;

    /** Makes the clocks run slow by parts per million, and returns how far behind the last reading was. */
    synchronized long slew(long newPpm) {
        long now = system.monotonic();
        lagAtChange = lagAt(now);
        changedAt = now;
        ppm = newPpm;
        return lagOfLastReading;
    }

    @Override
    public synchronized long monotonic() {
        long now = system.monotonic();
        lagOfLastReading = lagAt(now);
        return now - lagOfLastReading;
    }

    @Override
    public long wall() {
        return system.wall() - lag();
    }

    @Override
    public OptionalLong uptime() {
        return OptionalLong.of(system.uptime().orElseThrow() - lag());
    }

    private synchronized long lag() {
        return lagAt(system.monotonic());
    }

    private long lagAt(long now) {
        return lagAtChange + (now - changedAt) / 1000 * ppm / 1000;
    }
}
