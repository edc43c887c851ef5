package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.InetAddress;
import java.net.Proxy;
import java.net.ServerSocket;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.StringJoiner;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;

/** Real nodes on loopback, each in its own process. $SEMANODE or $PATH has the executable. */
final class LocalCluster implements AutoCloseable {
    static final String SEMANODE = System.getenv().getOrDefault("SEMANODE", "semanode");

    private static final int FIRST_PORT = 7_400;
    private static final int PORTS = 2_600;
    /** Starts at a random port, in case another JVM runs tests too, and never returns one twice. */
    private static final AtomicInteger NEXT_PORT =
            new AtomicInteger(ThreadLocalRandom.current().nextInt(PORTS));

    private static final AtomicInteger NAMES = new AtomicInteger();
    private static LocalCluster shared;

    private final Path dir;
    private final List<String> endpoints = new ArrayList<>();
    private final List<List<String>> commands = new ArrayList<>();
    private final List<Process> processes = new ArrayList<>();

    /** Starts the nodes with further flags of "semanode serve", and waits until they are ready. */
    LocalCluster(int size, String... flags) throws IOException {
        dir = Files.createTempDirectory("sema-java-");
        Runtime.getRuntime().addShutdownHook(new Thread(this::close));
        StringJoiner peers = new StringJoiner(",");
        for (int i = 0; i < size; i++) {
            String raft = freeAddress();
            peers.add(id(i) + "=" + raft);
            endpoints.add(freeAddress());
            List<String> command = new ArrayList<>(List.of(SEMANODE, "serve", "--id", id(i), "--raft-addr", raft));
            command.addAll(List.of("--grpc-addr", endpoints.get(i), "--data-dir", dir + "/" + id(i)));
            command.addAll(List.of(flags));
            commands.add(command);
        }
        for (int i = 0; i < size; i++) {
            commands.get(i).addAll(List.of("--peers", peers.toString()));
            processes.add(launch(i));
        }
        for (int i = 0; i < size; i++) {
            awaitReady(i);
        }
    }

    /** Returns one node for all tests that inject no faults. They must use names from {@link #uniqueName}. */
    static synchronized LocalCluster shared() {
        try {
            if (shared == null) {
                shared = new LocalCluster(1);
            }
            return shared;
        } catch (IOException e) {
            throw new UncheckedIOException("cannot start a node: build ./cmd/semanode, and set $SEMANODE", e);
        }
    }

    static String uniqueName() {
        return "lock-" + NAMES.incrementAndGet();
    }

    /** Returns an address that neither an outgoing connection nor a Go test takes before it is used. */
    static String freeAddress() throws IOException {
        for (int tries = 1; ; tries++) {
            int port = FIRST_PORT + NEXT_PORT.getAndIncrement() % PORTS;
            try (ServerSocket socket = new ServerSocket(port, 1, InetAddress.getByName("127.0.0.1"))) {
                return "127.0.0.1:" + socket.getLocalPort();
            } catch (IOException inUse) {
                if (tries == 100) {
                    throw inUse;
                }
            }
        }
    }

    List<String> endpoints() {
        return List.copyOf(endpoints);
    }

    /** Returns a builder for these nodes that ignores the variables of the test's environment. */
    Sema.Builder builder() {
        Sema.Builder builder = Sema.builder().endpoints(endpoints);
        builder.given().environment = name -> null;
        return builder;
    }

    Sema client() {
        return builder().build();
    }

    /** Returns the response of a node's HTTP API, which must not require credentials. */
    JsonObject http(int node, String path) throws IOException {
        URI uri = URI.create("http://" + endpoints.get(node) + path);
        HttpURLConnection request = (HttpURLConnection) uri.toURL().openConnection(Proxy.NO_PROXY);
        request.setReadTimeout((int) Await.LIMIT.toMillis());
        try (InputStream body = request.getResponseCode() < 400 ? request.getInputStream() : request.getErrorStream()) {
            return JsonParser.parseString(new String(body.readAllBytes(), UTF_8))
                    .getAsJsonObject();
        }
    }

    /** Returns the state of a lock, with the fields "free", "waiting" and "holders". */
    JsonObject get(String name) throws IOException {
        JsonObject response = http(0, "/v1/get?name=" + URLEncoder.encode(name, UTF_8));
        if (!response.has("free")) {
            throw new IOException("cannot get " + name + ": " + response);
        }
        return response;
    }

    void awaitFree(String name) {
        Await.until(name + " is free", () -> get(name).get("free").getAsBoolean());
    }

    void awaitWaiters(String name, int count) {
        Await.until(
                name + " has " + count + " waiters",
                () -> get(name).get("waiting").getAsInt() == count);
    }

    /** Returns the index of the leader. */
    int leader() throws IOException {
        for (JsonElement node : http(0, "/v1/status").getAsJsonArray("nodes")) {
            if (node.getAsJsonObject().get("state").getAsString().equals("leader")) {
                return Integer.parseInt(
                                node.getAsJsonObject().get("id").getAsString().substring(1))
                        - 1;
            }
        }
        throw new IOException("the cluster has no leader");
    }

    /** Runs a client command of semanode against these nodes, and returns its output. */
    String cli(String... arguments) throws IOException, InterruptedException {
        List<String> command = new ArrayList<>(List.of(SEMANODE));
        command.addAll(List.of(arguments));
        command.addAll(List.of("--endpoints", String.join(",", endpoints), "--rpc-timeout", "1m"));
        return run(command);
    }

    /** Runs a command that must succeed, and returns its output. */
    static String run(List<String> command) throws IOException, InterruptedException {
        Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String output = new String(process.getInputStream().readAllBytes(), UTF_8);
        if (process.waitFor() != 0) {
            throw new AssertionError(command + " failed: " + output);
        }
        return output;
    }

    void freeze(int node) throws IOException, InterruptedException {
        run(List.of("sh", "-c", "kill -STOP " + processes.get(node).pid()));
    }

    void thaw(int node) throws IOException, InterruptedException {
        run(List.of("sh", "-c", "kill -CONT " + processes.get(node).pid()));
    }

    void kill(int node) {
        processes.get(node).destroyForcibly().onExit().join();
    }

    /** Replaces a cluster of one node with a restored one, whose tokens start at the given generation. */
    void restore(Path backup, int generation) throws IOException, InterruptedException {
        kill(0);
        Path data = dir.resolve(id(0));
        delete(data);
        List<String> serve = commands.get(0);
        String peers = serve.get(serve.indexOf("--peers") + 1);
        List<String> command = new ArrayList<>(List.of(SEMANODE, "snapshot", "restore", backup.toString()));
        command.addAll(List.of("--id", id(0), "--data-dir", data.toString(), "--peers", peers));
        command.addAll(List.of("--generation", String.valueOf(generation)));
        run(command);
        restart(0);
        awaitReady(0);
    }

    /** Starts a node that was killed. It does not wait, because the node may need others to become ready. */
    void restart(int node) throws IOException {
        processes.set(node, launch(node));
    }

    void awaitReady(int node) {
        Await.until(id(node) + " is ready", () -> {
            boolean alive = processes.get(node).isAlive();
            String log = Files.readString(log(node));
            if (!alive) {
                throw new AssertionError(id(node) + " has exited:\n" + log);
            }
            return log.contains("is ready");
        });
    }

    @Override
    public synchronized void close() {
        for (int i = 0; i < processes.size(); i++) {
            kill(i);
        }
        if (Files.exists(dir)) {
            delete(dir);
        }
    }

    private static void delete(Path root) {
        try (Stream<Path> files = Files.walk(root)) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(file);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private Process launch(int node) throws IOException {
        return new ProcessBuilder(commands.get(node))
                .redirectErrorStream(true)
                .redirectOutput(log(node).toFile())
                .start();
    }

    private Path log(int node) {
        return dir.resolve(id(node) + ".log");
    }

    private static String id(int node) {
        return "n" + (node + 1);
    }
}
