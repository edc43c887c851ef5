package io.github.semanode;

import com.google.protobuf.ByteString;
import io.github.semanode.internal.rpc.Attempts;
import java.lang.reflect.Field;

/** The idempotency keys of an idle client, as a snapshot of its process would contain them. */
record KeySnapshot(ByteString client, long next) {
    /** Overwrites the state of a client that has not made a call yet. */
    void restoreInto(Attempts attempts) throws ReflectiveOperationException {
        attempts.open().close();
        Object sequence = field(attempts, "current").get(attempts);
        field(sequence, "client").set(sequence, client);
        field(sequence, "next").set(sequence, next);
        field(sequence, "lowestOpen").set(sequence, next);
    }

    private static Field field(Object owner, String name) throws NoSuchFieldException {
        Field field = owner.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field;
    }
}
