package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.semanode.internal.runtime.Text;
import java.util.Arrays;
import java.util.Collection;
import java.util.Comparator;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;

/** A valid list of shards. */
final class Shards {
    private static final int MAX_SHARDS = 1_000;

    private final List<String> sorted;

    /** Copies the shards without their duplicates, and throws if a node would reject the name of one's lock. */
    Shards(String name, Collection<String> given) {
        Set<String> distinct = new LinkedHashSet<>(given);
        if (distinct.isEmpty() || distinct.size() > MAX_SHARDS) {
            String message = "spread needs 1 to " + MAX_SHARDS + " different shards, not " + distinct.size();
            throw new InvalidRequestException(message, name);
        }
        distinct.forEach(shard -> check(name, shard));
        Comparator<String> byBytes = Comparator.comparing(shard -> shard.getBytes(UTF_8), Arrays::compareUnsigned);
        this.sorted = distinct.stream().sorted(byBytes).toList();
    }

    /** Returns the shards in the order of their UTF-8 bytes. */
    List<String> sorted() {
        return sorted;
    }

    private static void check(String name, String shard) {
        if (Objects.requireNonNull(shard, "shard").isEmpty()) {
            throw new InvalidRequestException("shard \"\" is invalid: it must have at least one character", name);
        }
        try {
            Text.checkName(SpreadNames.shard(name, shard));
        } catch (InvalidRequestException e) {
            String message = "shard " + Text.quote(shard) + " is invalid: its lock's " + e.getMessage();
            throw new InvalidRequestException(message, name);
        }
    }
}
