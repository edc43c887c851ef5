package io.github.semanode;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.github.semanode.internal.runtime.Log;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Timeouts;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import org.jspecify.annotations.Nullable;

/**
 * One of the workers that divide a list of shards; see {@link NamedLock#spread}. Exclusion depends only on the shards'
 * locks, so workers that disagree about their shares only delay a handover.
 *
 * <p>The worker continues through outages and exceptions of its task, which are logged. It ends permanently when it or
 * its client is closed, at an {@link Error} on one of its threads other than a stack overflow in the task, or at a
 * failure that no retry can fix, such as a missing permission.
 */
public final class ShardWorker implements AutoCloseable {
    private record Campaign(String lockName, ShardWork work, Election election) {}

    private static final long STUCK_CHECKS_PER_TTL = 10;
    /** How many TTLs a worker waits for a shard before it warns. A holder's crash explains only one. */
    private static final long PATIENCE_TTLS = 3;

    private final Sema sema;
    private final LockOptions options;
    private final NamedLock.ShardTask task;
    private final WorkerGroup group;
    private final Thread thread;
    private final CountDownLatch ended = new CountDownLatch(1);

    /** By shard. A campaign that was stopped stays until it has ended, so a shard never has two calls of the task. */
    private final Map<String, Campaign> campaigns = new ConcurrentHashMap<>();

    // Written in the monitor, in which every election also starts. None therefore starts after the worker has stopped.
    private volatile boolean closed;
    private volatile @Nullable Election membership;
    private volatile @Nullable Throwable failure;

    /** The earliest time of the next warning about a read. Only the worker's thread uses it. */
    private long nextReadWarning = System.nanoTime();
    /** The time since a long wait was last examined. Only the worker's thread uses it. */
    private @Nullable Stopwatch sinceLongWait;

    private ShardWorker(Sema sema, LockOptions options, Shards shards, NamedLock.ShardTask task) {
        this.sema = sema;
        this.options = options;
        this.task = task;
        this.group = new WorkerGroup(sema, shards, options);
        this.thread = sema.session().threads().newThreadForCaller("sema-spread", this::run);
    }

    static ShardWorker start(Sema sema, LockOptions options, Shards shards, NamedLock.ShardTask task) {
        ShardWorker worker = new ShardWorker(sema, options, shards, task);
        worker.thread.start();
        return worker;
    }

    /**
     * Waits until the worker has ended and all calls of its task have returned. Its threads are daemons, so call this if
     * the program has nothing else to do.
     *
     * @throws SemaException if an error ended the worker
     */
    public void await() throws InterruptedException {
        ended.await();
        Throwable cause = failure;
        if (cause instanceof SemaException known) {
            throw known;
        }
        if (cause != null) {
            throw new SemaException(describe(cause.toString()), cause);
        }
    }

    /**
     * Gives up all shards. Every call of the task is interrupted, and its lock is released when it has returned. This
     * method waits up to 20 s in all for that, unless the calling thread is interrupted or is that of such a call.
     */
    @Override
    public void close() {
        stop();
        if (elections().stream().anyMatch(Election::runsOnCurrentThread)) {
            return;
        }
        try {
            if (!ended.await(Timeouts.SHUTDOWN, NANOSECONDS)) {
                Log.warn(describe("a task ignores its interrupt, and keeps its shard until it returns"));
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void run() {
        try {
            sema.workers().add(this);
            sema.session()
                    .threads()
                    .newThreadForCaller("sema-spread-check", this::warnOfStuckWork)
                    .start();
            group.awaitCrashedMembers(event -> Log.warn(describe(event)));
            join();
            while (!closed) {
                group.awaitRound();
                runRound();
            }
        } catch (InterruptedException | ClientClosedException e) {
            stop();
        } catch (RuntimeException | Error e) {
            end(e);
        } finally {
            try {
                elections().forEach(Election::awaitEnd);
            } finally {
                ended.countDown(); // even if the heap is full
                sema.workers().remove(this);
            }
        }
    }

    private void runRound() throws InterruptedException {
        try {
            group.update();
        } catch (SemaException e) {
            readFailed(e);
        }
        campaigns.values().removeIf(campaign -> campaign.election.hasEnded());
        group.share().forEach(this::campaignFor);
        try {
            handOver();
            warnOfLongWaits();
        } catch (SemaException e) {
            readFailed(e);
        }
    }

    private synchronized void join() {
        if (!closed) {
            membership = group.join(this::end);
        }
    }

    private synchronized void campaignFor(String shard) {
        if (closed || campaigns.containsKey(shard)) {
            return;
        }
        Claim claim = Claim.exclusive(SpreadNames.shard(options.name(), shard));
        NamedLock lock = new NamedLock(sema, options.withClaims(List.of(claim)));
        ShardWork work = new ShardWork(shard, task);
        Election election = Election.start(sema, lock, work, ElectionRole.SHARD, this::campaignEnded);
        campaigns.put(shard, new Campaign(lock.name(), work, election));
    }

    /** Stops the campaigns outside the share. Work that is running continues until a successor waits for its shard. */
    private void handOver() throws InterruptedException {
        List<Campaign> working = new ArrayList<>();
        for (Map.Entry<String, Campaign> entry : campaigns.entrySet()) {
            if (group.share().contains(entry.getKey())) {
                continue;
            }
            Campaign campaign = entry.getValue();
            if (campaign.election.isLeader()) {
                working.add(campaign);
            } else {
                campaign.election.stop();
            }
        }
        for (Campaign campaign : working) {
            boolean hasSuccessor = sema.get(campaign.lockName).waiting() > 0;
            if (hasSuccessor) {
                campaign.election.stop();
            }
        }
    }

    /** Reports the shards of the share that their holders do not hand over, at most once per period of patience. */
    private void warnOfLongWaits() throws InterruptedException {
        long patience = Timeouts.deadline(options.atLeast(), PATIENCE_TTLS * Math.max(options.ttl(), Timeouts.SECOND));
        if (sinceLongWait != null && sinceLongWait.elapsed() < patience) {
            return;
        }
        List<Campaign> late = campaigns.entrySet().stream()
                .filter(entry -> group.share().contains(entry.getKey()))
                .map(Map.Entry::getValue)
                .filter(campaign -> campaign.election.waitTime() >= patience)
                .sorted(Comparator.comparing(Campaign::lockName))
                .toList();
        if (late.isEmpty()) {
            return;
        }
        sinceLongWait = new Stopwatch(sema.session());
        Campaign example = late.getFirst();
        List<LockState.Holder> holders = sema.get(example.lockName).holders();
        boolean isStillWaiting = example.election.waitTime() >= patience; // or this worker may be the holder
        if (isStillWaiting && !holders.isEmpty()) {
            String holder = Text.quote(holders.getFirst().owner());
            Log.warn(describe("still waiting for " + late.size() + " of its shards, such as "
                    + Text.quote(example.lockName) + ", whose holder " + holder + " has another list or hangs"));
        }
    }

    private void readFailed(SemaException error) {
        boolean isPermanent = error instanceof DeniedException
                || error instanceof InvalidRequestException
                || error instanceof ClientClosedException;
        if (isPermanent) {
            throw error; // the other workers would otherwise count on this one forever
        }
        long now = System.nanoTime();
        if (now - nextReadWarning >= 0) {
            nextReadWarning = now + options.ttl();
            Log.warn(describe("a read has failed, keeping the current shards: " + error.getMessage()));
        }
    }

    /** Has its own thread, because the worker's thread can wait for a read, and the client's loop can stop. */
    private void warnOfStuckWork() {
        long interval = Math.min(Timeouts.SECOND, options.ttl() / STUCK_CHECKS_PER_TTL);
        try {
            while (!ended.await(interval, NANOSECONDS)) {
                campaigns.values().forEach(campaign -> campaign.work.warnIfStuck());
            }
        } catch (InterruptedException | RuntimeException | Error e) {
            end(e);
        }
    }

    private void campaignEnded(@Nullable Throwable cause) {
        if (cause != null) {
            end(cause);
        }
    }

    /** Stops the worker, and reports the cause if it is the first one. */
    private void end(@Nullable Throwable cause) {
        try {
            if (cause != null && recordFailure(cause)) {
                Log.error(describe("the worker has ended"), cause);
            }
        } finally {
            stop();
        }
    }

    private synchronized boolean recordFailure(Throwable cause) {
        boolean isFirst = failure == null;
        if (isFirst) {
            failure = cause;
        }
        return isFirst;
    }

    /** Leaves the group without waiting for the work, so that its successors can already queue. */
    synchronized void stop() {
        if (!closed) {
            closed = true;
            elections().forEach(Election::stop);
            thread.interrupt();
        }
    }

    private List<Election> elections() {
        List<Election> elections = new ArrayList<>();
        if (membership != null) {
            elections.add(membership);
        }
        campaigns.values().forEach(campaign -> elections.add(campaign.election));
        return elections;
    }

    private String describe(String event) {
        return "worker " + Text.quote(options.name()) + ": " + event;
    }
}
