package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The loss of a lock whose work is stalled in a channel, so that the interrupt blocks while it closes that channel. */
class BlockedInterruptTest extends RealNodeFixture {
    private final Semaphore stall = new Semaphore(0);
    private final CompletableFuture<Boolean> notified = new CompletableFuture<>();
    private final CompletableFuture<Boolean> enclosingNotified = new CompletableFuture<>();

    @AfterEach
    void endStall() {
        stall.release();
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void listenerOfABlockRuns(boolean clearsStatus) {
        Background<Boolean> work = Background.run(() -> lock.run(hold -> {
            hold.onLost(loss -> notified.complete(true));
            readStalledChannel(clearsStatus);
        }));
        loseDuringTheStall();
        assertThat(Background.resultOf(notified)).isTrue();

        endStall();
        assertThat(work.failure()).isInstanceOf(LockLostException.class);
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void listenerOfAViewRuns(boolean clearsStatus) {
        SemaLock view = lock.asLock().interruptOnLoss();
        Background<Boolean> work = Background.run(() -> {
            view.lock();
            view.hold().onLost(loss -> notified.complete(true));
            assertThatThrownBy(() -> readStalledChannel(clearsStatus)).isInstanceOf(IOException.class);
            view.unlock();
        });
        loseDuringTheStall();
        assertThat(Background.resultOf(notified)).isTrue();

        endStall();
        assertThat(work.failure()).isInstanceOf(LockLostException.class);
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void listenerOfAnEnclosingBlockRuns(boolean clearsStatus) {
        NamedLock enclosing = sema.lock(LocalCluster.uniqueName()).ttl(TTL);
        Background<Boolean> work = Background.run(() -> enclosing.run(outer -> {
            outer.onLost(loss -> enclosingNotified.complete(true));
            lock.run(inner -> {
                inner.onLost(loss -> notified.complete(true));
                readStalledChannel(clearsStatus);
            });
        }));
        loseDuringTheStall();
        assertThat(Background.resultOf(notified)).isTrue();
        assertThat(Background.resultOf(enclosingNotified)).isTrue();

        endStall();
        assertThat(work.failure()).isInstanceOf(LockLostException.class);
    }

    private void loseDuringTheStall() {
        Await.until("the read is stalled", stall::hasQueuedThreads);
        pauseClient();
    }

    /** As with a download, the stream cannot be closed during a read. Some streams also clear the interrupt status. */
    private void readStalledChannel(boolean clearsStatus) throws IOException {
        InputStream stream = new InputStream() {
            @Override
            public int read() {
                throw new UnsupportedOperationException();
            }

            @Override
            public synchronized int read(byte[] buffer, int offset, int length) {
                if (clearsStatus) {
                    stallAndIgnoreInterrupts();
                } else {
                    stall.acquireUninterruptibly();
                }
                return -1;
            }

            @Override
            public synchronized void close() {}
        };
        Channels.newChannel(stream).read(ByteBuffer.allocate(1));
    }

    private void stallAndIgnoreInterrupts() {
        while (true) {
            try {
                stall.acquire();
                return;
            } catch (InterruptedException e) {
                // The stall continues.
            }
        }
    }
}
