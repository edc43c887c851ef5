package io.github.semanode;

import com.google.protobuf.ByteString;
import io.github.semanode.internal.proto.Attempt;
import java.security.SecureRandom;
import java.util.ArrayDeque;
import java.util.BitSet;
import java.util.Deque;
import org.jspecify.annotations.Nullable;

/**
 * Allocates idempotency keys. The cluster stores the outcomes of a client ID from its lowest open key onward, and
 * limits their number. If one key stays open for long, later ones therefore use another ID.
 */
final class Attempts {
    private static final int MAX_OPEN = 1024;
    private static final int CLIENT_ID_BYTES = 16;

    /** The idempotency key of one acquire and of all its tries. */
    static final class Key {
        private final Sequence sequence;
        private final long number;

        private Key(Sequence sequence, long number) {
            this.sequence = sequence;
            this.number = number;
        }

        /** Returns the key for an acquire or its undo. */
        Attempt toProto(boolean retry) {
            return Attempt.newBuilder()
                    .setClient(sequence.client)
                    .setSeq(number)
                    .setLowestOpen(Math.min(sequence.lowestOpen, number))
                    .setRetry(retry)
                    .build();
        }

        /** Returns what a renewal or a release carries, so that the cluster can discard the outcomes of closed keys. */
        Attempt acknowledgment() {
            return Attempt.newBuilder()
                    .setClient(sequence.client)
                    .setLowestOpen(sequence.lowestOpen)
                    .build();
        }

        /** Reports whether another copy of this process may use the same key. It must then not be sent again. */
        boolean mayBeCopied() {
            return sequence.mayBeCopied();
        }

        /** Records that the outcome is known or no longer needed. The key may already be closed. */
        void close() {
            sequence.close(number);
        }
    }

    /** A client ID and its open keys. */
    private final class Sequence {
        private final ByteString client = newClientId();
        private final int pauses = clock.pauses();
        private final int wallJumps = clock.wallJumps();
        private final BitSet open = new BitSet(MAX_OPEN);
        private long lowestOpen = 1;
        private long next = 1;

        boolean mayBeCopied() {
            return pauses != clock.pauses();
        }

        /** A new ID costs little, so even an unconfirmed gap is a reason for one. */
        boolean hasFreeKey() {
            return next - lowestOpen < MAX_OPEN && wallJumps == clock.wallJumps();
        }

        Key open() {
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
    private final Deque<Sequence> idle = new ArrayDeque<>();
    private @Nullable Sequence current;

    Attempts(Clock clock) {
        this.clock = clock;
    }

    Key open() {
        while (current == null || !current.hasFreeKey()) {
            current = idle.isEmpty() ? new Sequence() : idle.remove();
        }
        return current.open();
    }

    private static int bit(long number) {
        return (int) (number % MAX_OPEN);
    }

    /** Uses a new generator, because the state of an existing one would be the same in every copy. */
    private static ByteString newClientId() {
        byte[] id = new byte[CLIENT_ID_BYTES];
        new SecureRandom().nextBytes(id);
        return ByteString.copyFrom(id);
    }
}
