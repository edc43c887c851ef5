package io.github.semanode.internal.runtime;

import java.nio.ByteBuffer;
import java.security.NoSuchAlgorithmException;
import java.security.SecureRandom;
import java.util.List;
import java.util.function.LongSupplier;

/**
 * Random numbers that differ between restored copies of a process.
 *
 * <p>{@link SecureRandom#nextBytes} does not provide that, even on a new instance, because it uses a shared buffer that
 * is part of the snapshot. The seeds of the native algorithms come from the system at each call. On Unix, the JDK reads
 * them from /dev/urandom through its own descriptor.
 */
public final class Entropy {
    private static final List<String> NATIVE_ALGORITHMS = List.of("NativePRNGNonBlocking", "Windows-PRNG");

    private final LongSupplier generator;

    Entropy(LongSupplier generator) {
        this.generator = generator;
    }

    public static Entropy ofSystem() {
        for (String algorithm : NATIVE_ALGORITHMS) {
            try {
                SecureRandom system = SecureRandom.getInstance(algorithm);
                return new Entropy(() -> readSeed(system));
            } catch (NoSuchAlgorithmException unavailable) {
                // Each platform has at most one of them.
            }
        }
        return new Entropy(new SecureRandom()::nextLong); // the seeds of an unknown provider could block the loop
    }

    /** Returns 64 bits. They include the clock, in case the kernel's generator is unavailable or was copied. */
    public long draw() {
        return generator.getAsLong() ^ System.nanoTime();
    }

    private static long readSeed(SecureRandom system) {
        return ByteBuffer.wrap(system.generateSeed(Long.BYTES)).getLong();
    }
}
