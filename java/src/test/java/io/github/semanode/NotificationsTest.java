package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.SocketTimeoutException;
import java.nio.channels.ClosedByInterruptException;
import java.nio.channels.FileLockInterruptionException;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.CancellationException;
import org.junit.jupiter.api.Test;

class NotificationsTest {
    private final LockLostException loss = new LockLostException("the lock has expired", "report");

    @Test
    void interruptsAndFailedChecksAreNotifications() {
        List<Throwable> notifications = List.of(
                new InterruptedException(),
                new InterruptedIOException(),
                new ClosedByInterruptException(),
                new FileLockInterruptionException(),
                new CancellationException(),
                loss,
                new IllegalStateException(new IOException(new InterruptedException())),
                suppressing(new InterruptedException(), loss));
        assertThat(notifications).allMatch(Notifications::isOnlyNotification);
    }

    @Test
    void failedCleanupsAreNotNotifications() {
        List<Throwable> failures = List.of(
                new SQLException(),
                new SQLException(new SocketTimeoutException()),
                new StaleTokenException("report", 1, 2),
                suppressing(new InterruptedException(), new SQLException()),
                suppressing(new SQLException(), new InterruptedException()),
                new IllegalStateException(suppressing(new InterruptedException(), new SQLException())));
        assertThat(failures).noneMatch(Notifications::isOnlyNotification);
    }

    @Test
    void cycleOfCausesIsAFailure() {
        IOException first = new IOException();
        first.initCause(new IOException(first));
        assertThat(Notifications.isOnlyNotification(first)).isFalse();
    }

    private static Throwable suppressing(Throwable thrown, Throwable suppressed) {
        thrown.addSuppressed(suppressed);
        return thrown;
    }
}
