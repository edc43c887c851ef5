package io.github.semanode.bench;

import static java.lang.Integer.parseInt;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.semanode.Sema;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Properties;
import org.jspecify.annotations.Nullable;

/**
 * Runs one client for {@code make bench}, which keeps the process for all rounds so that its code stays compiled.
 *
 * <pre>
 * Main {sema,zookeeper,redis} HOST:PORT...
 * Main --version
 * </pre>
 *
 * It reads one command from each line of its standard input, and prints a line of JSON for each. Any error ends the
 * process. Times are in milliseconds.
 *
 * <pre>
 * check                                  verifies mutual exclusion
 * cycles THREADS LOCKS WARMUP DURATION   see {@link Cycles}
 * hold PREFIX COUNT TTL                  these three are for Sema only; see {@link Capacity}
 * queue NAME COUNT TTL
 * release
 * </pre>
 */
public final class Main {
    private static final String DONE = "{}";

    private final Cycles cycles;
    private final @Nullable Sema sema;
    private @Nullable Capacity capacity;

    private Main(Library library, @Nullable Sema sema) {
        this.cycles = new Cycles(library);
        this.sema = sema;
    }

    /** Runs the commands until the standard input ends. */
    public static void main(String[] args) throws Exception {
        // The libraries' threads would keep the process alive after an error.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        List<String> arguments = List.of(args);
        if (arguments.equals(List.of("--version"))) {
            System.out.println(versions());
            return;
        }
        if (arguments.size() < 2) {
            throw new IllegalArgumentException("usage: Main {sema,zookeeper,redis} HOST:PORT...");
        }
        Main main = connect(arguments.getFirst(), arguments.subList(1, arguments.size()));
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            System.out.println(main.execute(line.split(" ", -1)));
        }
        System.exit(0);
    }

    private static Main connect(String system, List<String> endpoints) throws InterruptedException {
        return switch (system) {
            case "sema" -> {
                Sema sema = Sema.builder().endpoints(endpoints).build();
                yield new Main(Library.sema(sema), sema);
            }
            case "zookeeper" -> new Main(Library.curator(endpoints.getFirst()), null);
            case "redis" -> new Main(Library.redisson(endpoints.getFirst()), null);
            default -> throw new IllegalArgumentException("unknown system " + system);
        };
    }

    private String execute(String[] words) throws Exception {
        switch (words[0]) {
            case "cycles" -> {
                return cycles.measure(parseInt(words[1]), parseInt(words[2]), millis(words[3]), millis(words[4]));
            }
            case "release" -> {
                return capacity().release();
            }
            case "check" -> cycles.checkExclusion();
            case "hold" -> capacity().hold(words[1], parseInt(words[2]), millis(words[3]));
            case "queue" -> capacity().queue(words[1], parseInt(words[2]), millis(words[3]));
            default -> throw new IllegalArgumentException("unknown command " + words[0]);
        }
        return DONE;
    }

    private Capacity capacity() {
        if (capacity == null) {
            capacity = new Capacity(Objects.requireNonNull(sema, "this command needs the system sema"));
        }
        return capacity;
    }

    private static Duration millis(String number) {
        return Duration.ofMillis(Long.parseLong(number));
    }

    private static String versions() throws IOException {
        return "Java %s with Curator %s and Redisson %s"
                .formatted(
                        System.getProperty("java.version"),
                        version("org.apache.curator/curator-recipes"),
                        version("org.redisson/redisson"));
    }

    private static String version(String artifact) throws IOException {
        String path = "/META-INF/maven/" + artifact + "/pom.properties";
        try (InputStream file = Objects.requireNonNull(Main.class.getResourceAsStream(path), path)) {
            Properties properties = new Properties();
            properties.load(file);
            return properties.getProperty("version", "unknown");
        }
    }
}
