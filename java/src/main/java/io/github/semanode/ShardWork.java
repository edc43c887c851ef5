package io.github.semanode;

import io.github.semanode.internal.runtime.Log;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Timeouts;
import org.jspecify.annotations.Nullable;

/** The calls of a worker's task for one shard. It warns about a call that continues after its notification. */
final class ShardWork implements NamedLock.Block<Boolean, Exception> {
    private final String shard;
    private final NamedLock.ShardTask task;

    // Guarded by this.
    /** The hold of the call that is running. */
    private @Nullable Hold running;
    /** The time of the next warning, on the clock of that hold's session. */
    private long warnAt = Timeouts.NEVER;

    ShardWork(String shard, NamedLock.ShardTask task) {
        this.shard = shard;
        this.task = task;
    }

    @Override
    public Boolean call(Hold hold) throws Exception {
        setRunning(hold);
        try {
            task.run(shard, hold);
            return true;
        } finally {
            setRunning(null);
        }
    }

    /** Logs a warning for each TTL since the notification. It must be called several times per TTL. */
    void warnIfStuck() {
        Hold stuck = takeDueWarning();
        if (stuck != null) {
            Log.warn("shard " + Text.quote(stuck.name()) + ": the work has not stopped");
        }
    }

    private synchronized @Nullable Hold takeDueWarning() {
        if (running == null || running.isHeld()) {
            return null;
        }
        long now = running.session().loop().now();
        boolean isDue = now >= warnAt;
        if (isDue || warnAt == Timeouts.NEVER) {
            warnAt = now + running.options().ttl();
        }
        return isDue ? running : null;
    }

    private synchronized void setRunning(@Nullable Hold hold) {
        running = hold;
        warnAt = Timeouts.NEVER;
    }
}
