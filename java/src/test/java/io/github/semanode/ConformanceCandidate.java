package io.github.semanode;

import static io.github.semanode.ConformanceAcquisition.CHECK_INTERVAL;
import static io.github.semanode.ConformanceAcquisition.now;
import static io.github.semanode.ConformanceDriver.emit;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import com.google.gson.JsonObject;
import java.time.Duration;
import java.util.concurrent.Semaphore;

/** The task of a campaign or a shard, which reports each term to the conformance suite. */
final class ConformanceCandidate {
    private final String id;
    private final String shard;
    private final Duration cleanupTime;
    private final boolean ignoresInterrupts;
    private final Semaphore failures = new Semaphore(0);

    /** The shard is empty for a campaign. */
    ConformanceCandidate(JsonObject command, String shard) {
        this.shard = shard;
        this.id = ConformanceDriver.text(command, "id");
        this.cleanupTime = ConformanceDriver.duration(command, "windDown").dividedBy(2);
        this.ignoresInterrupts = ConformanceDriver.text(command, "block").equals("ignoring");
    }

    /** Makes the current or the next term throw an exception. */
    void fail() {
        failures.release();
    }

    Void lead(Hold hold) throws InterruptedException {
        JsonObject acquired = event("acquired");
        acquired.addProperty("token", Long.toString(hold.token()));
        emit(acquired);

        long confirmed = 0;
        try {
            while (!awaitFailure()) {
                long now = now(); // read first, so that a delay cannot make a correct client look late
                if (hold.isHeld()) {
                    confirmed = now;
                }
            }
        } catch (InterruptedException e) {
            NANOSECONDS.sleep(cleanupTime.toNanos());
            reportEnd(hold, "canceled", confirmed);
            throw e;
        }
        reportEnd(hold, "failed", confirmed);
        throw new IllegalStateException("the suite made this term fail");
    }

    /** Waits until the next check is due, and reports whether the term must fail. */
    private boolean awaitFailure() throws InterruptedException {
        if (ignoresInterrupts) {
            failures.acquireUninterruptibly();
            return true;
        }
        return failures.tryAcquire(CHECK_INTERVAL.toNanos(), NANOSECONDS);
    }

    private void reportEnd(Hold hold, String outcome, long confirmed) {
        JsonObject ended = event("ended");
        if (!shard.isEmpty()) {
            ended.addProperty("token", Long.toString(hold.token()));
        }
        ended.addProperty("outcome", outcome);
        ended.addProperty("confirmed", confirmed);
        emit(ended);
    }

    private JsonObject event(String type) {
        JsonObject event = ConformanceDriver.event(type);
        event.addProperty("id", id);
        if (!shard.isEmpty()) {
            event.addProperty("name", shard);
        }
        event.addProperty("at", now());
        return event;
    }
}
