package io.github.semanode;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.github.semanode.internal.runtime.Entropy;
import io.github.semanode.internal.runtime.Loop;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Timeouts;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** One worker's membership in its group, and the share that follows from the other members. */
final class WorkerGroup {
    /** The group is a semaphore and not a shared lock, because only a permit limit evicts dead workers. */
    private static final int MAX_WORKERS = 100;

    private static final long ROUND = Timeouts.SECOND;

    private final Sema sema;
    private final Shards shards;
    private final String name;
    private final LockOptions options;
    private final @Nullable ProcessTag process = ProcessTag.current();
    private final Semaphore joined = new Semaphore(0);
    private volatile @Nullable Hold latestMembership;

    // Only the worker's thread uses these. They describe what it has read under one membership.
    private @Nullable Hold membership;
    private Set<String> workers = Set.of();
    private Set<String> share = Set.of();
    /** The time of the last linearizable read, on the clock of the membership's session. */
    private long readAt;

    WorkerGroup(Sema sema, Shards shards, LockOptions shardOptions) {
        this.sema = sema;
        this.shards = shards;
        this.name = SpreadNames.group(shardOptions.name(), shards.sorted());
        String key = HexFormat.of().toHexDigits(Entropy.ofSystem().draw());
        String workerName = SpreadNames.worker(shardOptions.name(), key);
        Claim own = Claim.exclusive(checkName(workerName, shardOptions.name()));
        Claim permit = new Claim(name, MAX_WORKERS, 1, false); // its name is the shorter one
        String tag = process == null ? "" : process.format();
        String owner = SpreadNames.memberOwner(shardOptions.owner(), key + tag);
        this.options = LockOptions.defaults(List.of(own, permit), owner).withTtl(shardOptions.ttl());
    }

    /** Waits before the first join if this process seems to be in a crash loop; see {@link RestartDelay}. */
    void awaitCrashedMembers(Consumer<String> warn) throws InterruptedException {
        if (process != null) {
            new RestartDelay(sema.session(), name, process, options.ttl()).await(warn);
        }
    }

    /** Starts the campaign that keeps the worker in the group. */
    Election join(Consumer<@Nullable Throwable> onEnd) {
        return Election.start(sema, new NamedLock(sema, options), this::stay, ElectionRole.MEMBER, onEnd);
    }

    /** Waits for one round, or until the first read after a join is due. */
    void awaitRound() throws InterruptedException {
        var _ = joined.tryAcquire(ROUND, NANOSECONDS);
    }

    Set<String> share() {
        return share;
    }

    /** Updates the share, which is empty while the worker is not a member. A failed read leaves it as it was. */
    void update() throws InterruptedException {
        Hold latest = latestMembership;
        if (latest == null || !latest.isHeld()) {
            share = Set.of();
            return;
        }
        if (latest != membership) {
            membership = latest;
            workers = Set.of();
            share = Set.of();
        }
        Loop loop = latest.session().loop();
        // A linearizable read involves a quorum, so a stale one detects most changes. That is only a hint: a node that
        // lags can delay a change by one TTL, but cannot cause one.
        boolean hasRecentRead = !workers.isEmpty() && loop.now() - readAt < options.ttl();
        if (hasRecentRead && readWorkers(/* stale= */ true).equals(workers)) {
            return;
        }
        Set<String> current = readWorkers(/* stale= */ false);
        readAt = loop.now();
        if (!current.equals(workers)) {
            workers = current;
            share = Assignment.shares(shards.sorted(), current).getOrDefault(options.owner(), Set.of());
        }
    }

    private Set<String> readWorkers(boolean stale) throws InterruptedException {
        LockState group = new Lookup(sema.session(), name, stale).run();
        Set<String> owners = new HashSet<>();
        owners.add(options.owner());
        group.holders().forEach(holder -> owners.add(holder.owner()));
        return owners;
    }

    /** Runs on the campaign's thread until the membership ends. */
    private Boolean stay(Hold hold) throws InterruptedException {
        NANOSECONDS.sleep(ROUND); // or the first of many workers that join together would take all shards
        latestMembership = hold;
        joined.release();
        Thread.sleep(Long.MAX_VALUE);
        return true;
    }

    private static String checkName(String workerName, String spreadName) {
        try {
            return Text.checkName(workerName);
        } catch (InvalidRequestException e) {
            String message = "the name is too long for the locks of its workers: their " + e.getMessage();
            throw new InvalidRequestException(message, spreadName);
        }
    }
}
