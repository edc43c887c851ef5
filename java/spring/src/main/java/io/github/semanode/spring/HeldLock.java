package io.github.semanode.spring;

import io.github.semanode.Hold;
import java.time.Duration;
import java.util.Collection;
import java.util.Collections;
import java.util.List;

/** A lock that a {@link Locked} method has acquired. */
record HeldLock(Hold hold, List<String> names, Duration atMost) {
    boolean hasAnyOf(Collection<String> others) {
        return !Collections.disjoint(names, others);
    }
}
