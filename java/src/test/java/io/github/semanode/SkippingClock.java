package io.github.semanode;

import java.time.Duration;
import java.util.OptionalLong;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;

/** A client's clock that runs in real time, and that a test can move forward. The cluster's clock is unaffected. */
final class SkippingClock implements Clock.Source {
    private final AtomicLong skipped = new AtomicLong();

    /** Moves the clock forward, and waits until the client has run the timers that are then due. */
    void skip(Sema client, Duration duration) {
        Loop loop = client.session().loop();
        CountDownLatch done = new CountDownLatch(1);
        loop.submit(() -> {
            skipped.addAndGet(duration.toNanos());
            loop.runTimers();
            done.countDown();
        });
        Await.until("the timers have run", () -> done.getCount() == 0);
    }

    @Override
    public long monotonic() {
        return System.nanoTime() + skipped.get();
    }

    @Override
    public long wall() {
        return monotonic();
    }

    @Override
    public OptionalLong uptime() {
        return OptionalLong.of(monotonic());
    }
}
