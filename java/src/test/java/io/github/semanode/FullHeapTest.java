package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.runtime.Timeouts;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.LockSupport;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Fills the heap of another JVM. */
class FullHeapTest {
    /** Keeps the heap full until its block is interrupted. The arguments are an endpoint and the lock's name. */
    static final class Program {
        static volatile @Nullable Object ballast;

        public static void main(String[] args) throws InterruptedException {
            try (Sema sema = Sema.builder().endpoints(args[0]).build()) {
                NamedLock lock = sema.lock(args[1]).ttl(Duration.ofMinutes(30));
                CountDownLatch notified = new CountDownLatch(1);
                try {
                    lock.run(hold -> {
                        hold.onLost(loss -> notified.countDown());
                        fillHeapUntilInterrupted();
                    });
                } catch (LockLostException e) {
                    System.out.println("block: lost");
                }
                notified.await();
                sema.lock(args[1] + "/next").run(hold -> System.out.println("next: held"));
            }
        }

        private static void fillHeapUntilInterrupted() {
            while (!Thread.currentThread().isInterrupted()) {
                LockSupport.parkNanos(200 * Timeouts.MILLISECOND);
                fillHeap(ballast == null ? 1000 : 1);
            }
            ballast = null;
        }

        private static void fillHeap(int length) {
            try {
                while (true) {
                    @Nullable Object[] link = new Object[length];
                    link[0] = ballast;
                    ballast = link;
                }
            } catch (OutOfMemoryError expected) {
                // The program continues, as a web server does.
            }
        }

        private Program() {}
    }

    @Test
    void blockIsInterruptedWhileTheHeapIsFullAndTheClientRecovers(@TempDir Path dir) throws Exception {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        Path output = dir.resolve("output");
        Process program = new ProcessBuilder(
                        java,
                        "-Xmx16m",
                        "-XX:+UseSerialGC",
                        "-XX:TieredStopAtLevel=1",
                        "-cp",
                        System.getProperty("java.class.path"),
                        Program.class.getName(),
                        LocalCluster.shared().endpoints().get(0),
                        LocalCluster.uniqueName())
                .redirectErrorStream(true)
                .redirectOutput(output.toFile())
                .start();
        try {
            Await.until("the program has exited", () -> !program.isAlive());
        } finally {
            program.destroyForcibly();
        }
        assertThat(output).content().contains("block: lost", "next: held");
    }
}
