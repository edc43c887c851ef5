package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.BindException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * A real one-node cluster for testing code that takes locks. It runs in a child process, on free loopback ports and
 * with a temporary directory. If it is not closed, it is removed when the JVM exits, unless the JVM is killed.
 *
 * <pre>{@code
 * try (SemaTestNode node = SemaTestNode.start()) {
 *     new Billing(node.client()).run();
 * }
 * }</pre>
 */
public final class SemaTestNode implements AutoCloseable {
    private static final int TIMEOUT_SECONDS = 30;
    private static final int POLL_MILLISECONDS = 20;
    private static final int PORT_ATTEMPTS = 5;

    private static final Pattern READY = Pattern.compile("is ready: clients at (\\S+),");
    private static final Pattern PORT_TAKEN = Pattern.compile("address already in use|Only one usage");
    /** These variables are meant for another cluster, or for the test's own process. */
    private static final Pattern FOREIGN_VARIABLE = Pattern.compile("SEMANODE_.*|OTEL_.*|NOTIFY_SOCKET");

    private final Path dir;
    private final Thread shutdownHook = new Thread(this::removeNode, "sema-test-node");
    private volatile String endpoint = "";

    // Guarded by this.
    private final List<Sema> clients = new ArrayList<>();
    private @Nullable Process process;
    private boolean closed;

    private SemaTestNode() throws IOException {
        dir = Files.createTempDirectory("semanode-test-");
    }

    /**
     * Starts a node, and waits up to 30 s until it is ready. The executable is {@code $SEMANODE}, or else {@code
     * semanode} in {@code $PATH}.
     *
     * @param flags further flags of {@code semanode serve}
     * @throws SemaException if the node does not start, or if the thread is interrupted, whose status then stays set.
     *     It is unchecked so that a field's initializer can call this method.
     */
    public static SemaTestNode start(String... flags) {
        String executable = System.getenv().getOrDefault("SEMANODE", "");
        return start(Path.of(executable.isEmpty() ? "semanode" : executable), flags);
    }

    /** Like {@link #start(String...)}, with the given executable. */
    public static SemaTestNode start(Path executable, String... flags) {
        for (int attempt = 1; ; attempt++) {
            try {
                return startOnce(executable, List.of(flags));
            } catch (IOException e) {
                // Another process can take the Raft port before the node listens on it.
                boolean tryOtherPort = e instanceof BindException && attempt < PORT_ATTEMPTS;
                if (!tryOtherPort) {
                    throw new SemaException("cannot start a test node: " + e.getMessage(), e);
                }
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                throw new SemaException("cannot start a test node: interrupted", e);
            }
        }
    }

    /** Returns the node's address, for {@link Sema.Builder#endpoints(String...)} or {@code SEMANODE_ENDPOINTS}. */
    public String endpoint() {
        return endpoint;
    }

    /**
     * Returns a new client of this node, which ignores the {@code SEMANODE_} variables.
     *
     * @throws IllegalStateException if the node was closed
     */
    public synchronized Sema client() {
        if (closed) {
            throw new IllegalStateException("the test node is closed");
        }
        Sema.Builder builder = Sema.builder().endpoints(endpoint);
        builder.given().environment = name -> null;
        Sema client = builder.build();
        clients.add(client);
        return client;
    }

    /**
     * Closes the clients, stops the node and deletes its data. It is idempotent. Release all locks first, because
     * {@link Sema#close} waits for them.
     */
    @Override
    public void close() {
        try {
            markClosed().forEach(Sema::close);
        } finally {
            removeNode();
        }
        try {
            Runtime.getRuntime().removeShutdownHook(shutdownHook);
        } catch (IllegalStateException expected) {
            // The JVM is exiting, and the hook has nothing left to remove.
        }
    }

    private static SemaTestNode startOnce(Path executable, List<String> flags)
            throws IOException, InterruptedException {
        SemaTestNode node = new SemaTestNode();
        try {
            Process launched = node.launch(executable, flags);
            node.endpoint = node.awaitEndpoint(launched);
            return node;
        } catch (IOException | InterruptedException | RuntimeException e) {
            node.close();
            throw e;
        }
    }

    private synchronized Process launch(Path executable, List<String> flags) throws IOException {
        String raft = freeAddress();
        List<String> command = new ArrayList<>(List.of(executable.toString(), "serve", "--id", "test"));
        command.addAll(List.of("--grpc-addr", "127.0.0.1:0", "--raft-addr", raft, "--peers", "test=" + raft));
        command.addAll(List.of("--election-timeout", "100ms")); // shortens the bootstrap
        command.addAll(List.of("--data-dir", dir.resolve("data").toString()));
        command.addAll(flags);

        ProcessBuilder builder = new ProcessBuilder(command);
        builder.redirectErrorStream(true).redirectOutput(logFile().toFile());
        builder.environment().keySet().removeIf(FOREIGN_VARIABLE.asMatchPredicate());
        Runtime.getRuntime().addShutdownHook(shutdownHook);
        try {
            process = builder.start();
            return process;
        } catch (IOException e) {
            String fix = "run \"go build ./cmd/semanode\" in Sema's checkout, and set $SEMANODE to the executable";
            throw new IOException(e.getMessage() + ": " + fix, e);
        }
    }

    private String awaitEndpoint(Process launched) throws IOException, InterruptedException {
        long start = System.nanoTime();
        while (!launched.waitFor(POLL_MILLISECONDS, MILLISECONDS)) {
            Matcher ready = READY.matcher(readLog());
            if (ready.find()) {
                return ready.group(1);
            }
            if (System.nanoTime() - start > SECONDS.toNanos(TIMEOUT_SECONDS)) {
                throw new IOException("it is not ready after " + TIMEOUT_SECONDS + " s: " + readLog());
            }
        }
        String message = "it exited with code " + launched.exitValue() + ": " + readLog();
        throw PORT_TAKEN.matcher(message).find() ? new BindException(message) : new IOException(message);
    }

    /** Returns the clients, which must be closed outside the monitor so that the shutdown hook does not wait. */
    private synchronized List<Sema> markClosed() {
        closed = true;
        return List.copyOf(clients);
    }

    private synchronized void removeNode() {
        if (process != null) {
            process.destroyForcibly();
            process.onExit().orTimeout(TIMEOUT_SECONDS, SECONDS).join();
        }
        if (!Files.exists(dir)) {
            return;
        }
        try (Stream<Path> files = Files.walk(dir)) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(file);
            }
        } catch (IOException e) {
            throw new UncheckedIOException("cannot delete the test node's directory " + dir, e);
        }
    }

    private Path logFile() {
        return dir.resolve("log");
    }

    /** Unlike Files.readString, this accepts a last character that the node has written only in part. */
    private String readLog() throws IOException {
        return new String(Files.readAllBytes(logFile()), UTF_8).strip();
    }

    private static String freeAddress() throws IOException {
        InetAddress loopback = InetAddress.getByAddress(new byte[] {127, 0, 0, 1});
        try (ServerSocket socket = new ServerSocket(0, 1, loopback)) {
            return "127.0.0.1:" + socket.getLocalPort();
        }
    }
}
