package io.github.semanode;

import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.IntStream;

/** A worker's task that runs until it is interrupted, and records its calls. */
final class ShardCalls implements NamedLock.ShardTask {
    private final Map<String, Hold> running = new ConcurrentHashMap<>();
    private final List<String> started = new CopyOnWriteArrayList<>();

    static List<String> numbered(int count) {
        return IntStream.range(0, count).mapToObj(Integer::toString).toList();
    }

    /** Waits until the tasks have equal shares of all shards. */
    static void awaitEvenShares(List<String> shards, ShardCalls... tasks) {
        List<ShardCalls> all = List.of(tasks);
        Await.until("the shares are even", () -> {
            List<Set<String>> shares = all.stream().map(ShardCalls::running).toList();
            boolean even = shares.stream().allMatch(share -> share.size() == shards.size() / all.size());
            return even && shares.stream().flatMap(Set::stream).toList().containsAll(shards);
        });
    }

    @Override
    public void run(String shard, Hold hold) throws InterruptedException {
        started.add(shard);
        running.put(shard, hold);
        try {
            Thread.sleep(Long.MAX_VALUE);
        } finally {
            running.remove(shard);
        }
    }

    Set<String> running() {
        return Set.copyOf(running.keySet());
    }

    List<String> started() {
        return List.copyOf(started);
    }

    /** Waits until the shard's work runs. */
    Hold awaitHold(String shard) {
        AtomicReference<Hold> found = new AtomicReference<>();
        Await.until("shard " + shard + " runs", () -> found.updateAndGet(none -> running.get(shard)) != null);
        return found.get();
    }
}
