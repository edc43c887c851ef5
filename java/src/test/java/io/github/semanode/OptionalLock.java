package io.github.semanode;

import java.net.InetAddress;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** Follows the Java row of the recipe "Work that may run without its lock". */
final class OptionalLock {
    enum Run {
        UNDER_LOCK,
        WITHOUT_LOCK,
        SKIPPED
    }

    static final String ROW = "| Java | Set `responseLimit` to one second, and call `tryAcquire`."
            + " An outage is `UnavailableException` or `OutcomeUnknownException`.";

    static Run run(NamedLock lock, Background.Action work) throws Exception {
        Optional<Hold> acquired;
        try {
            acquired = lock.responseLimit(Duration.ofSeconds(1)).tryAcquire();
        } catch (UnavailableException | OutcomeUnknownException outage) {
            work.run();
            return Run.WITHOUT_LOCK;
        }
        if (acquired.isEmpty()) {
            return Run.SKIPPED;
        }
        try (Hold hold = acquired.get()) {
            hold.check();
            work.run();
            return Run.UNDER_LOCK;
        }
    }

    /**
     * Runs the recipe in a new JVM. On the client's clock, its first connection takes exactly 3 s, whatever the speed
     * of the machine. The arguments are an endpoint and the files of a CA, a certificate and a key.
     */
    public static void main(String[] args) throws Exception {
        ManualClock clock = ManualClock.stopped();
        CompletableFuture<Boolean> connecting = new CompletableFuture<>();
        CompletableFuture<Boolean> mayConnect = new CompletableFuture<>();
        Sema.Builder builder = Sema.builder().clock(clock).endpoints(args[0]).ca(Path.of(args[1]));
        builder.given().resolver = host -> {
            connecting.complete(true);
            Background.resultOf(mayConnect);
            return List.of(InetAddress.getAllByName(host));
        };
        try (Sema sema = builder.certificate(Path.of(args[2]), Path.of(args[3])).build()) {
            Background<Run> recipe = Background.call(() -> run(sema.lock("cache"), () -> {}));
            Background.resultOf(connecting);
            for (int step = 0; step < 30; step++) { // a single jump would count as a stall of the JVM
                clock.skip(sema, Duration.ofMillis(100));
            }
            mayConnect.complete(true);
            System.out.println(recipe.result());
        }
    }

    private OptionalLock() {}
}
