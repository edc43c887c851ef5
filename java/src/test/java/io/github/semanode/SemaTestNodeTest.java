package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class SemaTestNodeTest {
    /** Uses a node, and exits without closing it. */
    static final class Program {
        public static void main(String[] args) throws InterruptedException {
            SemaTestNode.start().client().lock("report").run(Hold::check);
        }

        private Program() {}
    }

    @TempDir
    Path dir;

    @Test
    void closeEndsTheClientsAndRemovesTheNode() throws Exception {
        SemaTestNode node = SemaTestNode.start(script("echo $$ \"$@\" >\"$0.started\""));
        Sema sema = node.client();
        List<String> started =
                List.of(Files.readString(dir.resolve("node.started")).strip().split(" "));
        ProcessHandle process = ProcessHandle.of(Long.parseLong(started.get(0))).orElseThrow();
        Path data = Path.of(started.get(started.indexOf("--data-dir") + 1));
        try (node) {
            sema.lock("report").run(Hold::check);
            assertThat(data).exists();
        }
        assertThat(process.isAlive()).isFalse();
        assertThat(data.getParent()).doesNotExist();
        assertThatThrownBy(sema.lock("report")::acquire).isInstanceOf(ClientClosedException.class);
        assertThatThrownBy(node::client).isInstanceOf(IllegalStateException.class);
        node.close();
    }

    @Test
    void clockTokensRiseFromOneNodeToTheNext() throws Exception {
        long previous = Integer.MAX_VALUE;
        for (int i = 0; i < 2; i++) {
            try (SemaTestNode node = SemaTestNode.start();
                    Hold hold = node.client().lock("report").acquire()) {
                assertThat(hold.token()).isGreaterThan(previous);
                assertThat(hold.fence()).isEqualTo(Long.toString(hold.token()));
                previous = hold.token();
            }
        }
    }

    @Test
    void takenPortIsRetriedAFewTimes() throws Exception {
        Path executable = script("echo >>\"$0.started\"; echo 'address already in use'; exit 1");
        assertThatThrownBy(() -> SemaTestNode.start(executable)).hasMessageContaining("already in use");
        assertThat(Files.readAllLines(dir.resolve("node.started"))).hasSize(5);
    }

    @Test
    void errorsNameTheCauseOrTheFix() {
        assertThatThrownBy(() -> SemaTestNode.start("--no-such-flag")).hasMessageContaining("no-such-flag");
        assertThatThrownBy(() -> SemaTestNode.start(dir.resolve("missing"))).hasMessageContaining("set $SEMANODE");
    }

    @Test
    @Tag("scheduled")
    void nodeIgnoresVariablesAndEndsWithTheJvm(@TempDir Path tmp) throws Exception {
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        LocalCluster.run(List.of(
                "env",
                "SEMANODE=" + script("echo $$ >\"$0.started\""),
                "SEMANODE_TLS_CERT=" + dir.resolve("missing"),
                "CLASSPATH=" + System.getProperty("java.class.path"),
                java,
                "-Djava.io.tmpdir=" + tmp,
                Program.class.getName()));
        String pid = Files.readString(dir.resolve("node.started")).strip();
        assertThat(ProcessHandle.of(Long.parseLong(pid))).isEmpty();
        assertThat(tmp).isEmptyDirectory();
    }

    /** Returns an executable that runs a shell command, and then becomes the node. */
    private Path script(String command) throws Exception {
        String text = "#!/bin/sh\n" + command + "\nexec '" + LocalCluster.SEMANODE + "' \"$@\"\n";
        Path source = Files.writeString(dir.resolve("source"), text);
        // A file that this JVM writes could be open in a child of another test, and so could not be executed.
        Path executable = dir.resolve("node");
        LocalCluster.run(List.of("install", source.toString(), executable.toString()));
        return executable;
    }
}
