package io.github.semanode;

import static io.github.semanode.ConformanceAcquisition.now;
import static io.github.semanode.ConformanceDriver.emit;
import static io.github.semanode.ConformanceDriver.text;

import com.google.gson.JsonObject;
import java.util.Set;
import java.util.concurrent.CountDownLatch;

/** A campaign or a worker whose task waits for its interrupt, and then cleans up until the suite releases it. */
final class ConformanceCleanup {
    private final String id;
    private final boolean fails;
    private final CountDownLatch released = new CountDownLatch(1);
    private Runnable close = () -> {};

    private ConformanceCleanup(JsonObject command) {
        this.id = text(command, "id");
        this.fails = text(command, "block").equals("failing");
    }

    static boolean isSelected(JsonObject command) {
        return Set.of("campaign", "spread").contains(text(command, "op"))
                && Set.of("graceful", "failing").contains(text(command, "block"));
    }

    static ConformanceCleanup start(NamedLock lock, JsonObject command) {
        ConformanceCleanup cleanup = new ConformanceCleanup(command);
        if (text(command, "op").equals("campaign")) {
            Election election = lock.campaign(hold -> cleanup.work("", hold));
            cleanup.close = election::close;
        } else {
            ShardWorker worker = lock.spread(ConformanceDriver.shards(command), cleanup::work);
            cleanup.close = worker::close;
        }
        return cleanup;
    }

    /** Ends all current and later cleanups. */
    void release() {
        released.countDown();
    }

    /** Closes the election or the worker, which waits for the cleanup. */
    void stop() {
        close.run();
    }

    /** The shard is empty for a campaign. */
    private void work(String shard, Hold hold) throws InterruptedException {
        emit(event("acquired", shard, hold));
        try {
            Thread.sleep(Long.MAX_VALUE);
        } finally {
            cleanUp(shard, hold);
        }
    }

    private void cleanUp(String shard, Hold hold) throws InterruptedException {
        emit(event("stopping", shard, hold));
        String outcome = "aborted";
        try {
            released.await();
            outcome = fails ? "failed" : "canceled";
        } finally {
            JsonObject ended = event("ended", shard, hold);
            ended.addProperty("outcome", outcome);
            emit(ended);
        }
        if (fails) {
            throw new IllegalStateException("the suite made this cleanup fail");
        }
    }

    private JsonObject event(String type, String shard, Hold hold) {
        JsonObject event = ConformanceDriver.event(type);
        event.addProperty("id", id);
        event.addProperty("name", shard);
        event.addProperty("token", Long.toString(hold.token()));
        event.addProperty("at", now());
        return event;
    }
}
