package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.gson.Gson;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.function.LongPredicate;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;

class ProcessTagTest {
    private record Host(String name, String checksum) {}

    private record Tagged(String owner, @Nullable String host, long pid, String nonce) {}

    private record Cases(List<Host> hosts, List<Tagged> processes) {}

    @Test
    void checksumsAreThoseOfTheOtherClients() throws IOException {
        assertThat(cases().hosts).isNotEmpty().allSatisfy(host -> {
            ProcessTag tag = new ProcessTag(ProcessTag.checksum(host.name), 7, 10);
            assertThat(tag.format()).isEqualTo("@" + host.checksum + ".7.a");
        });
    }

    @Test
    void tagsAreParsedAsInTheOtherClients() throws IOException {
        assertThat(cases().processes).isNotEmpty().allSatisfy(expected -> {
            ProcessTag tag = ProcessTag.parse(expected.owner);
            if (expected.host == null) {
                assertThat(tag).isNull();
            } else {
                String text = "@" + expected.host + "." + expected.pid + "." + expected.nonce;
                assertThat(requireNonNull(tag).format()).isEqualTo(text);
            }
        });
    }

    @Test
    @EnabledOnOs(OS.LINUX)
    void currentTagHasTheKernelsHostName() throws Exception {
        Process uname = new ProcessBuilder("uname", "-n").start();
        String hostName = new String(uname.getInputStream().readAllBytes(), UTF_8).strip();
        assertThat(uname.waitFor()).isZero();

        ProcessTag tag = requireNonNull(ProcessTag.current());
        assertThat(tag.host()).isEqualTo(ProcessTag.checksum(hostName));
        assertThat(tag.pid()).isEqualTo(ProcessHandle.current().pid());
        assertThat(ProcessTag.current()).isEqualTo(tag);
    }

    @Test
    void processCountsAsRunningIfTheCheckThrows() {
        ProcessTag observer = new ProcessTag(1, 2, 3);
        ProcessTag other = new ProcessTag(1, 4, 5);
        LongPredicate unsupported = pid -> {
            throw new UnsupportedOperationException();
        };
        assertThat(other.hasEnded(observer, pid -> false)).isTrue();
        assertThat(other.hasEnded(observer, unsupported)).isFalse();
    }

    private static Cases cases() throws IOException {
        return new Gson().fromJson(Files.readString(Path.of("../tests/conformance/spread.json")), Cases.class);
    }
}
