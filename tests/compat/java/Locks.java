import io.github.semanode.ClientClosedException;
import io.github.semanode.Election;
import io.github.semanode.Hold;
import io.github.semanode.InvalidRequestException;
import io.github.semanode.LockHeldException;
import io.github.semanode.LockLostException;
import io.github.semanode.LockRevokedException;
import io.github.semanode.NamedLock;
import io.github.semanode.NotHeldException;
import io.github.semanode.Sema;
import io.github.semanode.SemaLock;
import io.github.semanode.SemaLockProvider;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * Usage: Locks ENDPOINT SEMANODE
 *
 * <p>A program that uses locks, an election and ShedLock. Change it only for an intended break in tests/compat/breaks.txt.
 */
record Locks(Sema alice, Sema bob, String endpoint, String semanode) {
    /** Generous because the machine may be busy. */
    private static final Duration PATIENCE = Duration.ofMinutes(1);

    public static void main(String[] args) throws Exception {
        String endpoint = args[0];
        try (Sema alice = Sema.builder().endpoints(endpoint).owner("alice").build();
                Sema bob = Sema.builder().endpoints(List.of(endpoint)).build()) {
            Locks program = new Locks(alice, bob, endpoint, args[1]);
            program.exclusiveLock();
            program.multiLock();
            program.blocks();
            program.lockView();
            program.election();
            program.scheduledJob();
            program.losses();
            program.closedClient();
        }
    }

    private void exclusiveLock() throws Exception {
        NamedLock lock = alice.lock("exclusive").waitLimit(PATIENCE);
        Hold hold = lock.acquire();
        hold.check();
        expect(lock.tryAcquire(), Optional.empty());
        expect(lock.tryAcquire(Duration.ofMillis(50)), Optional.empty());

        NamedLock rival = bob.lock("exclusive");
        LockHeldException busy = expectThrows(LockHeldException.class, rival.waitLimit(Duration.ZERO)::acquire);
        expect(busy.holder(), Optional.of("alice"));
        expect(busy.lockName(), Optional.of("exclusive"));

        CompletableFuture<Long> nextToken =
                rival.callAsync(next -> CompletableFuture.completedFuture(next.token()), ForkJoinPool.commonPool());
        hold.close();
        expect(await(nextToken) > hold.token(), true);
        expectThrows(NotHeldException.class, hold::check);
    }

    private void multiLock() throws Exception {
        NamedLock pool = alice.lock("pool").permits(3);
        NamedLock document = alice.lock("document").shared();
        NamedLock all = alice.lock("first").also(pool.weight(2)).also(document).also("last");
        try (Hold hold = all.tryAcquire().orElseThrow()) {
            List<String> names = hold.parts().stream().map(Hold.Part::name).toList();
            expect(names, List.of("first", "pool", "document", "last"));
            expect(hold.parts().get(1).slots(), List.of(0, 1));
            expect(pool.waitLimit(PATIENCE).call(Hold::slots), List.of(2));
            expect(document.waitLimit(PATIENCE).call(Hold::name), "document");
            expectBusy("last");
        }
    }

    private void blocks() throws Exception {
        NamedLock lock = alice.lock("block").waitLimit(PATIENCE).windDown(Duration.ofSeconds(1));
        lock.run(hold -> expectThrows(InvalidRequestException.class, lock::acquire));
        lock.atLeast(Duration.ofMinutes(10)).atMost(Duration.ofHours(1)).run(Hold::check);
        expectBusy("block");
    }

    private void lockView() throws Exception {
        SemaLock lock = alice.lock("view").asLock();
        lock.lock();
        long token = lock.hold().token();
        expect(lock.tryLock(), true);
        expect(lock.hold().token(), token);
        lock.unlock();
        expectBusy("view");
        lock.unlock();
        expectThrows(IllegalMonitorStateException.class, lock::unlock);
        awaitFree("view");
    }

    private void election() throws Exception {
        CompletableFuture<String> elected = new CompletableFuture<>();
        NamedLock.Task<InterruptedException> lead = hold -> {
            elected.complete(hold.name());
            Thread.sleep(Long.MAX_VALUE);
        };
        try (Election election = alice.lock("leader").campaign(lead)) {
            expect(await(elected), "leader");
            expect(election.isLeader(), true);
            expectBusy("leader");
        }
        awaitFree("leader");
    }

    private void scheduledJob() throws Exception {
        LockConfiguration job = new LockConfiguration(Instant.now(), "report", Duration.ofHours(1), Duration.ZERO);
        SimpleLock lock = new SemaLockProvider(alice, "jobs/").lock(job).orElseThrow();
        // Instances of different versions exclude each other only if they derive the same name.
        expect(SemaLockProvider.currentHold("report").name(), "jobs/report");
        expect(new SemaLockProvider(bob, "jobs/", PATIENCE).lock(job), Optional.empty());
        SimpleLock extended = lock.extend(Duration.ofHours(2), Duration.ZERO).orElseThrow();
        extended.unlock();
        awaitFree("jobs/report");
    }

    /** The client detects both losses at its next renewal. */
    private void losses() throws Exception {
        Duration ttl = Duration.ofSeconds(15);
        Hold forced = alice.lock("forced").ttl(ttl).tryAcquire().orElseThrow();
        CompletableFuture<LockLostException> loss = new CompletableFuture<>();
        forced.onLost(loss::complete);
        cli("release", "forced", "--force");

        NamedLock revocable = alice.lock("revoked").ttl(ttl).waitLimit(PATIENCE);
        NamedLock.Task<Exception> work = hold -> {
            cli("revoke", "revoked", "--wait", "0");
            Thread.sleep(PATIENCE.toMillis());
            throw new AssertionError("the revocation did not interrupt the block");
        };
        LockRevokedException revoked = expectThrows(LockRevokedException.class, () -> revocable.run(work));
        expect(revoked.reason(), LockRevokedException.Reason.REVOKED);

        expect(await(loss).lockName(), Optional.of("forced"));
        expect(forced.isHeld(), false);
        expectThrows(LockLostException.class, forced::close);
    }

    private void closedClient() throws Exception {
        NamedLock lock = alice.lock("closed");
        alice.close();
        expectThrows(ClientClosedException.class, lock::tryAcquire);
    }

    private void expectBusy(String name) throws InterruptedException {
        expect(bob.lock(name).tryAcquire(), Optional.empty());
    }

    private void awaitFree(String name) throws InterruptedException {
        bob.lock(name).waitLimit(PATIENCE).run(Hold::check);
    }

    private void cli(String... args) throws Exception {
        List<String> command = new ArrayList<>(List.of(semanode, "--endpoints", endpoint));
        command.addAll(List.of(args));
        Process process = new ProcessBuilder(command).inheritIO().start();
        expect(await(process.onExit()).exitValue(), 0);
    }

    private static <T> T await(CompletableFuture<T> future) throws Exception {
        return future.get(PATIENCE.toSeconds(), TimeUnit.SECONDS);
    }

    private static void expect(Object got, Object want) {
        if (!want.equals(got)) {
            throw new AssertionError("got " + got + ", want " + want);
        }
    }

    private interface Action {
        void run() throws Exception;
    }

    private static <E extends Exception> E expectThrows(Class<E> type, Action action) throws Exception {
        try {
            action.run();
        } catch (Exception e) {
            if (type.isInstance(e)) {
                return type.cast(e);
            }
            throw e;
        }
        throw new AssertionError("got no exception, want " + type.getSimpleName());
    }
}
