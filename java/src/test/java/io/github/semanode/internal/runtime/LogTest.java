package io.github.semanode.internal.runtime;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.Await;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class LogTest {
    /** Warns while it runs, and again once java.util.logging has removed its handlers at the exit. */
    static final class Program {
        public static void main(String[] args) {
            Log.warn("an early warning");
            Runtime.getRuntime().addShutdownHook(new Thread(Program::warnLate));
        }

        private static void warnLate() {
            while (Logger.getLogger("").getHandlers().length > 0) {
                Thread.onSpinWait();
            }
            Log.warn("a late warning", new IOException("cannot save the checkpoint"));
        }

        private Program() {}
    }

    @Test
    void warningInShutdownHookIsPrintedOnce(@TempDir Path dir) throws Exception {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        Path output = dir.resolve("output");
        Process program = new ProcessBuilder(
                        java, "-cp", System.getProperty("java.class.path"), Program.class.getName())
                .redirectError(output.toFile())
                .start();
        try {
            Await.until("the program has exited", () -> !program.isAlive());
        } finally {
            program.destroyForcibly();
        }
        assertThat(Files.readString(output))
                .containsOnlyOnce("an early warning")
                .containsOnlyOnce("a late warning")
                .containsOnlyOnce("cannot save the checkpoint");
    }
}
