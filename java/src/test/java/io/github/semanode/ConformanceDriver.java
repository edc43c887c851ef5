package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.logging.Logger;

/** The driver for the suite in tests/conformance/, whose README specifies the protocol. */
final class ConformanceDriver {
    private static final List<String> FEATURES = List.of(
            "in-process",
            "cancel",
            "slew",
            "share",
            "cutoff",
            "multi",
            "burst",
            "ordered",
            "prompt-loss",
            "blocks",
            "ping",
            "wind-down",
            "campaign",
            "spread",
            "cleanup",
            "handover",
            "tls",
            "access-token",
            "jwt");

    private final SlewedClock clock = new SlewedClock();
    private final Map<String, Sema> clients = new HashMap<>();
    private final Map<String, NamedLock> sharedLocks = new HashMap<>();
    private final Map<String, ConformanceAcquisition> acquisitions = new HashMap<>();
    private final Map<String, ConformanceCandidate> candidates = new HashMap<>();
    private final Map<String, ConformanceCleanup> cleanups = new HashMap<>();

    private ConformanceDriver() {}

    public static void main(String[] args) throws IOException {
        warmUp();
        JsonArray features = new JsonArray();
        FEATURES.forEach(features::add);
        JsonObject ready = event("ready");
        ready.add("features", features);
        emit(ready);

        ConformanceDriver driver = new ConformanceDriver();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            driver.execute(JsonParser.parseString(line).getAsJsonObject());
        }
    }

    /**
     * Lets a client connect to a socket of this process. On a machine that starts dozens of processes, loading gRPC
     * would otherwise take longer than the time limit of a scenario's first acquire.
     */
    @SuppressWarnings("FutureReturnValueIgnored") // closing the client fails the call
    private static void warmUp() throws IOException {
        Logger log = Logger.getLogger("io.github.semanode");
        log.setFilter(record -> false);
        try (ServerSocket server = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
            Sema sema = Sema.builder()
                    .endpoints("127.0.0.1:" + server.getLocalPort())
                    .build();
            sema.lock("warm-up").callAsync(CompletableFuture::completedFuture, Runnable::run);
            try (Socket connection = server.accept()) {
                var _ = connection.getInputStream().read();
                sema.close();
            }
        }
        log.setFilter(null);
    }

    static JsonObject event(String type) {
        JsonObject event = new JsonObject();
        event.addProperty("event", type);
        return event;
    }

    static void emit(JsonObject event) {
        System.out.writeBytes((event + "\n").getBytes(UTF_8));
    }

    /** Returns the text of a field, or "" if it is missing. */
    static String text(JsonObject command, String field) {
        return command.has(field) ? command.get(field).getAsString() : "";
    }

    static Duration duration(JsonObject command, String field) {
        return Duration.ofNanos(number(command, field) * 1000);
    }

    static List<String> shards(JsonObject command) {
        return command.getAsJsonArray("shards").asList().stream()
                .map(JsonElement::getAsString)
                .toList();
    }

    private static long number(JsonObject command, String field) {
        return command.has(field) ? command.get(field).getAsLong() : 0;
    }

    private void execute(JsonObject command) {
        String id = text(command, "id");
        if (ConformanceCleanup.isSelected(command)) {
            cleanups.put(id, ConformanceCleanup.start(newLock(command), command));
            return;
        }
        switch (text(command, "op")) {
            case "open" -> clients.put(text(command, "client"), open(command));
            case "acquire" -> acquisitions.put(id, ConformanceAcquisition.start(lock(command), command));
            case "campaign" -> candidates.put(id, campaign(command));
            case "spread" -> spread(command);
            case "release" -> release(id);
            case "cancel" -> acquisitions.get(id).cancel();
            case "touch-token", "release-token" -> useToken(command);
            case "ping" -> emit(event("pong"));
            case "slew" -> slew(number(command, "ppm"));
            case "shutdown" -> shutDown();
            default -> throw new IllegalArgumentException("unsupported command " + command);
        }
    }

    private ConformanceCandidate campaign(JsonObject command) {
        closeClientAtExit(command);
        ConformanceCandidate candidate = new ConformanceCandidate(command, "");
        var _ = newLock(command).campaign(candidate::lead); // closed with its client
        return candidate;
    }

    private void spread(JsonObject command) {
        closeClientAtExit(command);
        NamedLock.ShardTask task = (shard, hold) -> new ConformanceCandidate(command, shard).lead(hold);
        var _ = newLock(command).spread(shards(command), task); // closed with its client
    }

    private void closeClientAtExit(JsonObject command) {
        Sema sema = clients.get(text(command, "client"));
        Runtime.getRuntime().addShutdownHook(new Thread(sema::close));
    }

    private void release(String id) {
        if (cleanups.containsKey(id)) {
            cleanups.get(id).release();
        } else if (candidates.containsKey(id)) {
            candidates.get(id).fail();
        } else {
            acquisitions.get(id).release();
        }
    }

    private void useToken(JsonObject command) {
        JsonObject ended = event("ended");
        ended.addProperty("id", text(command, "id"));
        ended.addProperty("outcome", findsLock(command) ? "released" : "lost");
        emit(ended);
    }

    /** Renews or releases a lock by its token, and reports whether the lock was held. */
    private boolean findsLock(JsonObject command) {
        Sema sema = clients.get(text(command, "client"));
        String name = text(command, "name");
        long token = number(command, "token");
        if (text(command, "op").equals("release-token")) {
            return sema.releaseToken(name, token);
        }
        try {
            return sema.touchToken(name, token).token() == token;
        } catch (LockLostException e) {
            return false;
        }
    }

    private Sema open(JsonObject command) {
        List<JsonElement> endpoints = command.getAsJsonArray("endpoints").asList();
        Sema.Builder builder = Sema.builder()
                .endpoints(endpoints.stream().map(JsonElement::getAsString).toList())
                .clock(clock);
        if (command.has("ca")) {
            builder.ca(Path.of(text(command, "ca")));
        }
        if (command.has("cert")) {
            Path file = Path.of(text(command, "cert"));
            builder.certificate(file, file);
        }
        if (command.has("serverName")) {
            builder.serverName(text(command, "serverName"));
        }
        if (command.has("accessToken")) {
            builder.token(text(command, "accessToken"));
        }
        if (command.has("tokenFile")) {
            builder.tokenFile(Path.of(text(command, "tokenFile")));
        }
        return builder.build();
    }

    private NamedLock lock(JsonObject command) {
        if (command.has("object")) {
            return sharedLocks.computeIfAbsent(text(command, "object"), object -> newLock(command));
        }
        return newLock(command);
    }

    private NamedLock newLock(JsonObject command) {
        Sema sema = clients.get(text(command, "client"));
        NamedLock lock = part(sema, command)
                .owner(text(command, "owner"))
                .ttl(duration(command, "ttl"))
                .atLeast(duration(command, "atLeast"))
                .windDown(duration(command, "windDown"));
        if (command.has("wait")) {
            lock = lock.waitLimit(duration(command, "wait"));
        }
        if (command.has("atMost")) {
            lock = lock.atMost(duration(command, "atMost"));
        }
        if (command.has("also")) {
            for (JsonElement part : command.getAsJsonArray("also")) {
                lock = lock.also(part(sema, part.getAsJsonObject()));
            }
        }
        return lock;
    }

    private static NamedLock part(Sema sema, JsonObject fields) {
        NamedLock lock = sema.lock(text(fields, "name"));
        return fields.has("permits") ? lock.permits((int) number(fields, "permits")) : lock;
    }

    private void slew(long ppm) {
        JsonObject slewed = event("slewed");
        slewed.addProperty("lag", clock.slew(ppm) / 1000);
        emit(slewed);
    }

    private void shutDown() {
        List<Sema> open = List.copyOf(clients.values());
        List<ConformanceAcquisition> started = List.copyOf(acquisitions.values());
        List<ConformanceCleanup> running = List.copyOf(cleanups.values());
        Thread closing = new Thread(() -> {
            running.forEach(ConformanceCleanup::stop);
            open.forEach(Sema::close);
            started.forEach(ConformanceAcquisition::awaitReport);
            System.exit(0);
        });
        closing.start();
    }
}
