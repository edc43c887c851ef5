package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;

/**
 * A valid list of shards, the names of its locks, and its assignment to workers.
 *
 * <p>The clients of all languages must agree on these results, and conformance/spread.json has their common test cases.
 * A client with another assignment must use another group name, or some shards would have no worker.
 */
final class Shards {
    @SuppressWarnings("ArrayRecordComponent") // pairs are only sorted
    private record Pair(byte[] hash, String shard, String worker) {}

    private static final int MAX_SHARDS = 1_000;
    private static final int GROUP_HASH_BYTES = 8;

    private final String name;
    /** Sorted by their UTF-8 bytes. */
    private final List<String> shards;

    /** Copies the shards without their duplicates, and throws if a node would reject the name of one's lock. */
    Shards(String name, Collection<String> given) {
        this.name = name;
        Set<String> distinct = new LinkedHashSet<>(given);
        if (distinct.isEmpty() || distinct.size() > MAX_SHARDS) {
            String message = "spread needs 1 to " + MAX_SHARDS + " different shards, not " + distinct.size();
            throw new InvalidRequestException(message, name);
        }
        distinct.forEach(this::check);
        Comparator<String> byBytes = Comparator.comparing(shard -> shard.getBytes(UTF_8), Arrays::compareUnsigned);
        this.shards = distinct.stream().sorted(byBytes).toList();
    }

    /** Returns the owner that identifies a worker in its group. */
    static String memberOwner(String owner, String key) {
        String suffix = "#" + key;
        return Text.shorten(owner, Text.MAX_OWNER_BYTES - suffix.length()) + suffix;
    }

    String lockName(String shard) {
        return name + "/shards/" + shard;
    }

    String workerName(String key) {
        return name + "/workers/" + key;
    }

    /** Each list has its own group, so no shard is assigned to a worker that does not know it. */
    String groupName() {
        byte[] hash = sha256().digest(String.join("\n", shards).getBytes(UTF_8));
        return name + "/groups/" + HexFormat.of().formatHex(hash, 0, GROUP_HASH_BYTES);
    }

    /**
     * Returns the share of each worker. The shares differ by at most one, and few shards move if a worker joins or
     * leaves.
     */
    Map<String, Set<String>> assign(Set<String> workers) {
        int least = shards.size() / workers.size();
        int extra = shards.size() % workers.size(); // the number of workers that may still get one more
        Set<String> assigned = new HashSet<>();
        Map<String, Set<String>> shares = new HashMap<>();
        for (Pair pair : sortedPairs(workers)) {
            Set<String> share = shares.computeIfAbsent(pair.worker, worker -> new HashSet<>());
            boolean takesExtra = share.size() == least && extra > 0;
            boolean hasCapacity = share.size() < least || takesExtra;
            if (!hasCapacity || assigned.contains(pair.shard)) {
                continue;
            }
            if (takesExtra) {
                extra--;
            }
            assigned.add(pair.shard);
            share.add(pair.shard);
        }
        return shares;
    }

    private List<Pair> sortedPairs(Set<String> workers) {
        MessageDigest digest = sha256();
        List<Pair> pairs = new ArrayList<>();
        for (String shard : shards) {
            for (String worker : workers) {
                byte[] hash = digest.digest((worker + "\n" + shard).getBytes(UTF_8));
                pairs.add(new Pair(hash, shard, worker));
            }
        }
        pairs.sort(Comparator.comparing(Pair::hash, Arrays::compareUnsigned));
        return pairs;
    }

    private void check(String shard) {
        if (Objects.requireNonNull(shard, "shard").isEmpty()) {
            throw new InvalidRequestException("shard \"\" is invalid: it must have at least one character", name);
        }
        try {
            Text.checkName(lockName(shard));
        } catch (InvalidRequestException e) {
            String message = "shard " + Text.quote(shard) + " is invalid: its lock's " + e.getMessage();
            throw new InvalidRequestException(message, name);
        }
    }

    private static MessageDigest sha256() {
        try {
            return MessageDigest.getInstance("SHA-256");
        } catch (NoSuchAlgorithmException e) {
            throw new IllegalStateException("every Java platform must provide SHA-256", e);
        }
    }
}
