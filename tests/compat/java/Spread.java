import io.github.semanode.Hold;
import io.github.semanode.LockLostException;
import io.github.semanode.NamedLock;
import io.github.semanode.Sema;
import io.github.semanode.ShardWorker;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * Usage: Spread ENDPOINT
 *
 * <p>A program that spreads shards and hands a lock over by its token. Change it only for an intended break in
 * tests/compat/breaks.txt.
 */
record Spread(NamedLock cart, Sema job) {
    public static void main(String[] args) throws Exception {
        try (Sema checkout = Sema.builder().endpoints(args[0]).owner("checkout").build();
                Sema job = Sema.builder().endpoints(args[0]).build()) {
            Spread program = new Spread(checkout.lock("cart").ttl(Duration.ofMinutes(10)), job);
            program.handOver();
            program.detachEndedLock();
            program.spread();
        }
    }

    private void handOver() throws InterruptedException {
        Hold hold = cart.acquire();
        hold.detach();
        if (!job.touchToken("cart", hold.token()).owner().equals("checkout")) {
            throw new AssertionError("touchToken did not return the holder");
        }
        if (!job.releaseToken("cart", hold.token())) {
            throw new AssertionError("releaseToken did not find the lock");
        }
    }

    /** The first worker has to notice the second, which needs further reads of the group. */
    private void spread() throws InterruptedException {
        ShardWorker first = startWorker();
        ShardWorker second = startWorker();
        first.close();
        second.close();
        first.await();
        second.await();
    }

    /** Returns a worker that has a shard. */
    private ShardWorker startWorker() throws InterruptedException {
        CountDownLatch started = new CountDownLatch(1);
        NamedLock.ShardTask task = (shard, hold) -> {
            started.countDown();
            Thread.sleep(Long.MAX_VALUE);
        };
        ShardWorker worker = job.lock("feeds").spread(List.of("eu", "us"), task);
        if (!started.await(60, TimeUnit.SECONDS)) {
            throw new AssertionError("the worker got no shard");
        }
        return worker;
    }

    private void detachEndedLock() throws InterruptedException {
        Hold hold = cart.acquire();
        job.releaseToken("cart", hold.token());
        try {
            hold.detach();
        } catch (LockLostException expected) {
            return;
        }
        throw new AssertionError("detach did not report the loss");
    }
}
