package io.github.semanode;

import io.github.semanode.internal.runtime.Text;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Assigns shards to workers.
 *
 * <p>The clients of all languages must agree on the result, and tests/conformance/spread.json has their common test cases.
 * A client with another assignment must use another group name, or some shards would have no worker.
 */
final class Assignment {
    @SuppressWarnings("ArrayRecordComponent") // pairs are only sorted
    private record Pair(byte[] hash, String shard, String worker) {}

    private Assignment() {}

    /**
     * Returns the share of each worker. The shares differ by at most one, and few shards move if a worker joins or
     * leaves.
     */
    static Map<String, Set<String>> shares(List<String> shards, Set<String> workers) {
        int least = shards.size() / workers.size();
        int extra = shards.size() % workers.size(); // the number of workers that may still get one more
        Set<String> assigned = new HashSet<>();
        Map<String, Set<String>> shares = new HashMap<>();
        for (Pair pair : sortedPairs(shards, workers)) {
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

    private static List<Pair> sortedPairs(List<String> shards, Set<String> workers) {
        List<Pair> pairs = new ArrayList<>();
        for (String shard : shards) {
            for (String worker : workers) {
                byte[] hash = Text.sha256(worker + "\n" + shard);
                pairs.add(new Pair(hash, shard, worker));
            }
        }
        pairs.sort(Comparator.comparing(Pair::hash, Arrays::compareUnsigned));
        return pairs;
    }
}
