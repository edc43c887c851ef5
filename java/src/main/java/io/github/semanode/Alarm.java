package io.github.semanode;

import org.jspecify.annotations.Nullable;

/** At most one pending timer. Setting it replaces the previous one. */
final class Alarm {
    private final Loop loop;
    private Loop.@Nullable Timer timer;

    Alarm(Loop loop) {
        this.loop = loop;
    }

    void set(long time, Runnable task) {
        cancel();
        if (time != Timeouts.NEVER) {
            timer = loop.at(time, task);
        }
    }

    void cancel() {
        if (timer != null) {
            timer.cancel();
            timer = null;
        }
    }
}
