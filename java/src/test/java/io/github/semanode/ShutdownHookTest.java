package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Runs the manual's shutdown hook in a JVM of its own. */
@Tag("scheduled")
class ShutdownHookTest {
    private static final String HOOK = "Runtime.getRuntime().addShutdownHook(new Thread(sema::close))";

    /** Holds a lock until it is interrupted. The arguments are an endpoint and the lock's name. */
    static final class Program {
        public static void main(String[] args) throws InterruptedException {
            Sema sema = Sema.builder().endpoints(args[0]).build();
            Runtime.getRuntime().addShutdownHook(new Thread(sema::close));
            sema.lock(args[1]).ttl(Duration.ofMinutes(30)).run(hold -> {
                System.out.println("working");
                try {
                    Thread.sleep(Long.MAX_VALUE);
                } finally {
                    System.out.println("stopped");
                }
            });
        }

        private Program() {}
    }

    @Test
    void sigtermInterruptsTheBlockAndReleasesItsLock(@TempDir Path dir) throws Exception {
        assertThat(Manual.read("docs/clients/java.md")).contains(HOOK);
        LocalCluster cluster = LocalCluster.shared();
        String name = LocalCluster.uniqueName();
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        String classPath = System.getProperty("java.class.path");
        String endpoint = cluster.endpoints().get(0);
        Path output = dir.resolve("output");
        Process program = new ProcessBuilder(java, "-cp", classPath, Program.class.getName(), endpoint, name)
                .redirectErrorStream(true)
                .redirectOutput(output.toFile())
                .start();
        try {
            Await.until("the block has started", () -> Files.readString(output).contains("working"));
            program.destroy();
            Await.until("the program has exited", () -> !program.isAlive());
        } finally {
            program.destroyForcibly();
        }
        assertThat(output).content().contains("stopped");
        assertThat(cluster.get(name).get("free").getAsBoolean()).isTrue();
    }
}
