package io.github.semanode.internal.rpc;

import com.google.protobuf.ByteString;
import io.github.semanode.internal.proto.Attempt;
import io.github.semanode.internal.runtime.Clock;
import io.github.semanode.internal.runtime.Entropy;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.BitSet;
import java.util.Deque;
import org.jspecify.annotations.Nullable;

/**
 * Allocates idempotency keys. The cluster stores the outcomes of a client ID from its lowest open key onward, and
 * limits their number. If one key stays open for long, later ones therefore use another ID.
 *
 * <p>Restored copies of a process have the same client IDs, and with equal numbers they would receive the same grant.
 * The clocks do not reveal every restore, so random skips keep the numbers apart. The cluster reports the attempts of a
 * copy that falls behind as finished, and that copy then retires its IDs.
 */
public final class Attempts {
    private static final int MAX_OPEN = 1024;
    private static final int CLIENT_ID_BYTES = 16;
    /** A client ID without open keys skips fewer than this many numbers. */
    private static final long MAX_SKIP = 1L << 30;
    /** Beyond this number, another skip could exceed the integers that a JSON number represents exactly. */
    private static final long MAX_NEXT = (1L << 53) - MAX_SKIP;

    /** The idempotency key of one acquire and of all its tries. */
    public static final class Key {
        private final Sequence sequence;
        private final long number;

        private Key(Sequence sequence, long number) {
            this.sequence = sequence;
            this.number = number;
        }

        /** Returns the key for an acquire or its undo. */
        public Attempt toProto(boolean retry) {
            return Attempt.newBuilder()
                    .setClient(sequence.client)
                    .setSeq(number)
                    .setLowestOpen(Math.min(sequence.lowestOpen, number))
                    .setRetry(retry)
                    .build();
        }

        /** Returns what a renewal or a release carries, so that the cluster can discard the outcomes of closed keys. */
        public Attempt acknowledgment() {
            return Attempt.newBuilder()
                    .setClient(sequence.client)
                    .setLowestOpen(sequence.lowestOpen)
                    .build();
        }

        /** Reports whether another copy of this process may use the same key. It must then not be sent again. */
        public boolean mayBeCopied() {
            return sequence.mayBeCopied();
        }

        /** Records that the outcome is known or no longer needed. The key may already be closed. */
        public void close() {
            sequence.close(number);
        }
    }

    /** A client ID and its open keys. */
    private final class Sequence {
        private final ByteString client = newClientId();
        private final int pauses = clock.pauses();
        private final int wallJumps = clock.wallJumps();
        private final int generation = currentGeneration;
        private final BitSet open = new BitSet(MAX_OPEN);
        private long lowestOpen = 1;
        private long next = 1;

        boolean mayBeCopied() {
            return pauses != clock.pauses();
        }

        boolean isRetired() {
            return generation != currentGeneration;
        }

        /** A new ID costs little, so even an unconfirmed gap is a reason for one. */
        boolean hasFreeKey() {
            boolean hasCapacity = next - lowestOpen < MAX_OPEN && next <= MAX_NEXT;
            return hasCapacity && !isRetired() && wallJumps == clock.wallJumps();
        }

        Key open() {
            if (open.isEmpty()) {
                next += Math.floorMod(entropy.draw(), MAX_SKIP);
                lowestOpen = next;
            }
            open.set(bit(next));
            return new Key(this, next++);
        }

        void close(long number) {
            if (number < lowestOpen) {
                return; // a later key may have its bit
            }
            open.clear(bit(number));
            while (lowestOpen < next && !open.get(bit(lowestOpen))) {
                lowestOpen++;
            }
            if (lowestOpen == next && this != current) {
                idle.add(this);
            }
        }
    }

    private final Clock clock;
    private final Entropy entropy = Entropy.ofSystem();
    private final Deque<Sequence> idle = new ArrayDeque<>();
    private @Nullable Sequence current;
    private int currentGeneration;

    public Attempts(Clock clock) {
        this.clock = clock;
    }

    public Key open() {
        while (current == null || !current.hasFreeKey()) {
            current = idle.isEmpty() ? new Sequence() : idle.remove();
        }
        return current.open();
    }

    /** Stops using all existing client IDs, unless that of the key is already retired. Open keys stay valid. */
    public void retire(Key key) {
        if (!key.sequence.isRetired()) {
            currentGeneration++;
        }
    }

    private static int bit(long number) {
        return (int) (number % MAX_OPEN);
    }

    private ByteString newClientId() {
        ByteBuffer id = ByteBuffer.allocate(CLIENT_ID_BYTES);
        while (id.hasRemaining()) {
            id.putLong(entropy.draw());
        }
        return ByteString.copyFrom(id.array());
    }
}
