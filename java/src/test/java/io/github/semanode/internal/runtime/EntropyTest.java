package io.github.semanode.internal.runtime;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;

class EntropyTest {
    private static final Path THREAD_IO = Path.of("/proc/thread-self/io");
    private static final String READ_CALLS = "syscr: ";
    private static final int DRAWS = 10_000;

    @Test
    void everyDrawReadsFromTheKernel() throws IOException {
        assumeTrue(Files.isReadable(THREAD_IO), "the system does not count the reads of a thread");
        Entropy entropy = Entropy.ofSystem();
        long before = readCalls();
        assertThat(countDistinctDraws(entropy)).isEqualTo(DRAWS);
        assertThat(readCalls() - before).isGreaterThanOrEqualTo(DRAWS);
    }

    @Test
    void clockSeparatesCopiesWhoseKernelsAreEqual() {
        assertThat(countDistinctDraws(new Entropy(() -> 0))).isGreaterThan(1);
    }

    private static long countDistinctDraws(Entropy entropy) {
        return LongStream.generate(entropy::draw).limit(DRAWS).distinct().count();
    }

    private static long readCalls() throws IOException {
        return Files.readAllLines(THREAD_IO).stream()
                .filter(line -> line.startsWith(READ_CALLS))
                .mapToLong(line -> Long.parseLong(line.substring(READ_CALLS.length())))
                .sum();
    }
}
