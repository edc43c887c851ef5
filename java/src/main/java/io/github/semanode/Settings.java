package io.github.semanode;

import java.nio.file.Path;
import java.util.List;
import java.util.function.Function;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** The validated settings of a client. */
record Settings(List<Endpoint> endpoints, Credentials credentials, String owner) {
    /** What the program has set in the builder. */
    static final class Given {
        @Nullable List<String> endpoints;
        @Nullable String token;
        @Nullable Path tokenFile;
        @Nullable Path ca;
        @Nullable Path cert;
        @Nullable Path key;
        @Nullable SSLContext sslContext;
        @Nullable String serverName;
        @Nullable String owner;
        Function<String, @Nullable String> environment = System::getenv;
    }

    static Settings of(Given given) {
        List<String> addresses = given.endpoints == null ? List.of("127.0.0.1:7362") : given.endpoints;
        List<Endpoint> endpoints = addresses.stream()
                .map(a -> new Endpoint(
                        a.substring(0, a.lastIndexOf(':')), Integer.parseInt(a.substring(a.lastIndexOf(':') + 1)), false))
                .toList();
        String owner = given.owner == null ? "java:" + ProcessHandle.current().pid() : given.owner;
        return new Settings(endpoints, new Credentials(given.token), owner);
    }
}
