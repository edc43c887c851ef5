package io.github.semanode;

import io.github.semanode.internal.runtime.Loop;

/** Measures the time since its creation on the clock of one session. It is safe for concurrent use. */
final class Stopwatch {
    private final Loop loop;
    private final long start;

    Stopwatch(Session session) {
        this.loop = session.loop();
        this.start = loop.now();
    }

    long elapsed() {
        return loop.now() - start;
    }
}
