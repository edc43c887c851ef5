package io.github.semanode;

import io.github.semanode.internal.config.Settings;
import io.github.semanode.internal.runtime.Clock;
import io.github.semanode.internal.runtime.Threads;
import io.github.semanode.internal.runtime.Watchdog;

/**
 * The successive sessions of one client. It is safe for concurrent use.
 *
 * <p>A failed session is replaced instead of repaired, because its state may be inconsistent. Its holds and calls stay
 * with it, so no later session renews or releases their locks.
 */
final class Sessions {
    private final Settings settings;
    private final Clock.Source clock;

    /** Written in the monitor. */
    private volatile Session latest;

    Sessions(Settings settings, Clock.Source clock, Threads threads) {
        this.settings = settings;
        this.clock = clock;
        this.latest = new Session(settings, new Clock(clock), threads);
    }

    /** Returns the session for a new call. If a replacement cannot be created, it throws, and the next call retries. */
    Session current() {
        if (latest.watchdog().hasFailed()) {
            replaceIfFailed();
        }
        return latest;
    }

    /** Starts to close the latest session, and returns it. No session follows it. */
    synchronized Session close() {
        latest.close();
        return latest;
    }

    private synchronized void replaceIfFailed() {
        Watchdog watchdog = latest.watchdog();
        if (watchdog.hasFailed() && !watchdog.isClosing()) {
            latest = new Session(settings, new Clock(clock), latest.threads().successor());
        }
    }
}
