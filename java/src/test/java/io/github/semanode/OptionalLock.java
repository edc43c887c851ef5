package io.github.semanode;

import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;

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

    /** Runs the recipe in a new JVM. The arguments are an endpoint and the files of a CA, a certificate and a key. */
    public static void main(String[] args) throws Exception {
        Sema.Builder builder = Sema.builder().endpoints(args[0]).ca(Path.of(args[1]));
        try (Sema sema = builder.certificate(Path.of(args[2]), Path.of(args[3])).build()) {
            System.out.println(run(sema.lock("cache"), () -> {}));
        }
    }

    private OptionalLock() {}
}
