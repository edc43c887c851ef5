package io.github.semanode.internal.runtime;

import org.jspecify.annotations.Nullable;

/** At most one pending timer. Setting it replaces the previous one. */
public final class Alarm {
    private final Loop loop;
    private Loop.@Nullable Timer timer;

    public Alarm(Loop loop) {
        this.loop = loop;
    }

    public void set(long time, Runnable task) {
        cancel();
        if (time != Timeouts.NEVER) {
            timer = loop.at(time, task);
        }
    }

    public void cancel() {
        if (timer != null) {
            timer.cancel();
            timer = null;
        }
    }
}
