package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.SocketException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;

class VirtualThreadTest {
    /** Far more than there are carrier threads, so waiters that pinned those would never all reach the queue. */
    private static final int WAITERS = 5_000;

    @Nested
    class WithFakeNodes extends VirtualTimeFixture {
        @Test
        void waitersShareOneConnectionAndDoNotDelayRenewals() throws Exception {
            hold(lock);
            startWaiters(lock);
            next(WAIT, WAITERS).forEach(FakeCall::queue);
            runTo(INTERVAL);
            next(TOUCH);
            assertThat(first.traffic()).hasSize(1);
            assertThat(second.traffic()).isEmpty();
            assertThat(arrived(WAIT)).isEmpty();
        }
    }

    @Nested
    class WithRealNode extends RealNodeFixture {
        @Test
        void allWaitersQueueAndAreServed() throws Exception {
            Hold hold = lock.acquire();
            List<Future<Long>> waiters = startWaiters(lock);
            cluster.awaitWaiters(name, WAITERS);
            hold.close();
            assertThat(waiters.stream().map(Background::resultOf).distinct().count())
                    .isEqualTo(WAITERS);
        }

        @Test
        void interruptOnLossClosesTheSocketInUse() throws Exception {
            SemaLock view = lock.asLock().interruptOnLoss();
            ExecutorService threads = Executors.newVirtualThreadPerTaskExecutor();
            try (ServerSocket server = new ServerSocket(0, 1, InetAddress.getLoopbackAddress());
                    Socket socket = new Socket(server.getInetAddress(), server.getLocalPort())) {
                Future<Boolean> leftInterrupted = threads.submit(() -> {
                    view.lock();
                    pauseClient();
                    assertThatThrownBy(() -> socket.getInputStream().read()).isInstanceOf(SocketException.class);
                    assertThatThrownBy(view::unlock).isInstanceOf(LockLostException.class);
                    return Thread.interrupted();
                });
                threads.shutdown();
                assertThat(Background.resultOf(leftInterrupted)).isFalse();
                assertThat(socket.isClosed()).isTrue();
            }
        }
    }

    private static List<Future<Long>> startWaiters(NamedLock lock) {
        ExecutorService threads = Executors.newVirtualThreadPerTaskExecutor();
        List<Future<Long>> waiters = new ArrayList<>();
        for (int i = 0; i < WAITERS; i++) {
            waiters.add(threads.submit(() -> lock.call(Hold::token)));
        }
        threads.shutdown();
        return waiters;
    }
}
