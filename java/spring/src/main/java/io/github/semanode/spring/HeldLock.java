package io.github.semanode.spring;

import io.github.semanode.Hold;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Collection;
import java.util.Collections;
import java.util.List;

/**
 * A lock that a {@link Locked} method has acquired.
 *
 * @param databases those that have the token or cannot store it. Unlike a set, a queue keeps its hash code as it grows.
 */
record HeldLock(Hold hold, List<String> names, Duration atMost, ArrayDeque<Object> databases) {
    boolean hasAnyOf(Collection<String> others) {
        return !Collections.disjoint(names, others);
    }
}
