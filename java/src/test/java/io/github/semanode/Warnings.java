package io.github.semanode;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;

/** Collects the client's log messages that contain a text. Concurrent tests share the logger. */
final class Warnings extends Handler implements AutoCloseable {
    private final Logger logger = Logger.getLogger("io.github.semanode");
    private final List<String> messages = new CopyOnWriteArrayList<>();
    private final String text;

    Warnings(String text) {
        this.text = text;
        logger.addHandler(this);
    }

    /** Waits for the first message, and returns all so far. */
    List<String> await() {
        Await.until("a warning contains " + text, () -> !messages.isEmpty());
        return messages();
    }

    List<String> messages() {
        return List.copyOf(messages);
    }

    @Override
    public void publish(LogRecord record) {
        if (record.getMessage().contains(text)) {
            messages.add(record.getMessage());
        }
    }

    @Override
    public void flush() {}

    @Override
    public void close() {
        logger.removeHandler(this);
    }
}
