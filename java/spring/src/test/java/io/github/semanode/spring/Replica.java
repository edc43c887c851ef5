package io.github.semanode.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.util.FileSystemUtils;

/** A streaming replica of the PostgreSQL server of .ci/with-databases. */
final class Replica implements AutoCloseable {
    /** PostgreSQL refuses to run as root. */
    private static final boolean IS_ROOT = System.getProperty("user.name").equals("root");

    final int port;

    private final JdbcTemplate primary;
    private final JdbcTemplate standby;
    private final Path directory;
    private final Process server;

    Replica() throws IOException, InterruptedException {
        Database database = new Database(Database.Server.POSTGRES);
        primary = database.direct;
        directory = Files.createTempDirectory("replica");
        if (IS_ROOT) {
            var users = directory.getFileSystem().getUserPrincipalLookupService();
            Files.setOwner(directory, users.lookupPrincipalByName("nobody"));
        }
        try (ServerSocket free = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            port = free.getLocalPort();
        }
        String source = System.getenv("SEMA_TEST_POSTGRES");
        Process backup = start("pg_basebackup", "-d", source, "-D.", "-R", "--no-sync", "--checkpoint=fast");
        assertThat(backup.waitFor()).as("the exit code of pg_basebackup").isZero();
        String connections = primary.queryForObject("SHOW max_connections", String.class);
        server = start(
                "postgres",
                "-D.",
                "-F",
                "-h127.0.0.1",
                "-p" + port,
                "-k",
                "",
                "-N" + connections,
                "--log_min_messages=panic");
        Node.awaitCondition(
                () -> start("pg_isready", "-q", "-h127.0.0.1", "-p" + port).waitFor() == 0);
        standby = new JdbcTemplate(new DriverManagerDataSource(urlOf(database.url, port), database.user, ""));
    }

    /** Returns the URL of a database's copy on the replica with this port. */
    static String urlOf(String primaryUrl, int port) {
        return primaryUrl.replaceFirst(":\\d+/", ":" + port + "/");
    }

    /** Applies all writes so far, and no later ones until the next call. */
    void catchUpAndPause() {
        standby.execute("SELECT pg_wal_replay_resume()");
        String end = primary.queryForObject("SELECT pg_current_wal_flush_lsn()::text", String.class);
        Node.awaitCondition(
                () -> standby.queryForObject("SELECT pg_last_wal_replay_lsn() >= ?::pg_lsn", boolean.class, end));
        standby.execute("SELECT pg_wal_replay_pause()");
        Node.awaitCondition(
                () -> standby.queryForObject("SELECT pg_get_wal_replay_pause_state() = 'paused'", boolean.class));
    }

    @Override
    public void close() throws IOException {
        server.destroy();
        server.onExit().join();
        FileSystemUtils.deleteRecursively(directory);
    }

    /** Starts a program of PostgreSQL, which also stops if the JVM is killed. */
    private Process start(String program, String... arguments) throws IOException {
        String programs = primary.queryForObject("SELECT setting FROM pg_config WHERE name = 'BINDIR'", String.class);
        List<String> command = new ArrayList<>(List.of("setpriv", "--pdeathsig=QUIT"));
        if (IS_ROOT) {
            command.addAll(List.of("--reuid=nobody", "--regid=nogroup", "--clear-groups"));
        }
        command.add(programs + "/" + program);
        command.addAll(List.of(arguments));
        return new ProcessBuilder(command)
                .directory(directory.toFile())
                .redirectOutput(ProcessBuilder.Redirect.DISCARD)
                .redirectError(ProcessBuilder.Redirect.INHERIT)
                .start();
    }
}
