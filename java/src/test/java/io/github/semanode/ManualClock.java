package io.github.semanode;

import static io.github.semanode.internal.runtime.Timeouts.MILLISECOND;

import io.github.semanode.internal.runtime.Clock;
import io.github.semanode.internal.runtime.Loop;
import java.time.Duration;
import java.util.OptionalLong;
import java.util.concurrent.CountDownLatch;

/** Clocks that a test moves. Numbers are milliseconds. */
public final class ManualClock implements Clock.Source {
    private static final int SLOWDOWN = 10;

    private final boolean running;
    private long offset;
    private long wallLead;
    private long uptimeLead;
    private boolean hasUptime = true;
    private int boots;

    private ManualClock(boolean running) {
        this.running = running;
    }

    /** Returns clocks that move only when the test moves them. */
    public static ManualClock stopped() {
        return new ManualClock(false);
    }

    /** Returns clocks that also follow real time, but so slowly that a stall of the machine causes no timeout. */
    static ManualClock running() {
        return new ManualClock(true);
    }

    /** Moves all clocks, as during a pause of the process. */
    synchronized void advance(long millis) {
        offset += millis * MILLISECOND;
    }

    /** Like {@link #advance}, and waits until the client has run the timers that are then due. */
    void skip(Sema client, Duration duration) {
        Loop loop = client.session().loop();
        CountDownLatch done = new CountDownLatch(1);
        loop.submit(() -> {
            advance(duration.toMillis());
            loop.runTimers();
            done.countDown();
        });
        Await.until("the timers have run", () -> done.getCount() == 0);
    }

    /** Moves all clocks but the monotonic one, as during a suspension of the machine. */
    synchronized void suspend(long millis) {
        wallLead += millis * MILLISECOND;
        uptimeLead += millis * MILLISECOND;
    }

    /** Imitates a restore on another machine, whose uptime and monotonic clock differ from those of this one. */
    synchronized void restore(long pause, long uptimeDifference) {
        boots++;
        offset += uptimeDifference * MILLISECOND;
        wallLead += (pause - uptimeDifference) * MILLISECOND;
    }

    synchronized void stepWallClock(long millis) {
        wallLead += millis * MILLISECOND;
    }

    /** Imitates a system other than Linux. */
    synchronized void hideUptime() {
        hasUptime = false;
    }

    @Override
    public synchronized long monotonic() {
        return running ? System.nanoTime() / SLOWDOWN + offset : offset;
    }

    @Override
    public synchronized long wall() {
        return monotonic() + wallLead;
    }

    @Override
    public synchronized String bootId() {
        return "boot " + boots;
    }

    @Override
    public synchronized OptionalLong uptime() {
        return hasUptime ? OptionalLong.of(monotonic() + uptimeLead) : OptionalLong.empty();
    }
}
