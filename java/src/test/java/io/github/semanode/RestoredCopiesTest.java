package io.github.semanode;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.Attempt;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Restored copies of one client contend at a real node, and lose responses. Their clocks do not show the restore. */
class RestoredCopiesTest extends RealNodeFixture {
    private static final int COPIES = 20;
    private static final int ROUNDS = 3;

    private interface Turn {
        void take(NamedLock wanted) throws InterruptedException;
    }

    private final LossyRelay relay = new LossyRelay(cluster.endpoints().get(0));
    private final List<Sema> copies = new ArrayList<>();
    private final Queue<Long> tokens = new ConcurrentLinkedQueue<>();

    @BeforeEach
    void restoreCopies() throws ReflectiveOperationException {
        Attempt last = sema.session().attempts().open().toProto(false);
        KeySnapshot snapshot = new KeySnapshot(last.getClient(), last.getSeq() + 1);
        for (int i = 0; i < COPIES; i++) {
            Sema copy = cluster.builder()
                    .endpoints(List.of(relay.address()))
                    .clock(ManualClock.running())
                    .build();
            copies.add(copy);
            snapshot.restoreInto(copy.session().attempts());
        }
    }

    @AfterEach
    void closeCopies() {
        copies.forEach(Sema::close);
        relay.close();
    }

    @Test
    void triesNeverShareAGrant() {
        contend(wanted -> {
            Optional<Hold> acquired = wanted.tryAcquire();
            if (acquired.isPresent()) {
                try (Hold hold = acquired.get()) {
                    tokens.add(hold.token());
                }
            }
        });
    }

    @Test
    void waitsNeverShareAGrant() {
        contend(wanted -> wanted.run(hold -> tokens.add(hold.token())));
        assertThat(tokens).hasSize(COPIES * ROUNDS);
    }

    @Test
    void asynchronousCallsNeverShareAGrant() {
        NamedLock.AsyncBlock<Boolean> block = hold -> completedFuture(tokens.add(hold.token()));
        contend(wanted -> Background.resultOf(wanted.callAsync(block, Runnable::run)));
        assertThat(tokens).hasSize(COPIES * ROUNDS);
    }

    @Test
    void electionsNeverShareAGrant() {
        contend(wanted -> {
            CompletableFuture<Long> elected = new CompletableFuture<>();
            Election election = wanted.campaign(hold -> {
                elected.complete(hold.token());
                Background.parkUntilInterrupted();
            });
            tokens.add(Background.resultOf(elected));
            election.close();
        });
        assertThat(tokens).hasSize(COPIES * ROUNDS);
    }

    private void contend(Turn turn) {
        List<Background<Boolean>> running = new ArrayList<>();
        for (Sema copy : copies) {
            NamedLock wanted = copy.lock(name).owner("the same owner").ttl(TTL);
            running.add(Background.run(() -> {
                for (int round = 0; round < ROUNDS; round++) {
                    turn.take(wanted);
                }
            }));
        }
        running.forEach(Background::result);
        assertThat(List.copyOf(tokens)).doesNotHaveDuplicates().isSorted();
        assertThat(relay.finished).isNotEmpty().noneMatch(relay.undone::contains);
    }
}
