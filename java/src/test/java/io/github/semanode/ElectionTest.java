package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;

class ElectionTest extends RealNodeFixture {
    private final List<Hold> terms = new CopyOnWriteArrayList<>();

    @Test
    void successorIsElectedOnlyAfterTheLeadersTaskHasReturned() throws Exception {
        Semaphore finish = new Semaphore(0);
        Election leader = lock.campaign(hold -> {
            terms.add(hold);
            Background.parkUntilInterrupted();
            finish.acquireUninterruptibly();
        });
        awaitTerms(1);
        try (Election successor = lock.campaign(this::lead)) {
            cluster.awaitWaiters(name, 1);
            assertThat(leader.isLeader()).isTrue();

            Background<Boolean> close = Background.run(leader::close);
            Await.until("the task is interrupted", finish::hasQueuedThreads);
            assertThat(leader.isLeader()).isFalse();
            assertThat(cluster.get(name).get("waiting").getAsInt()).isOne();
            assertThat(successor.isLeader()).isFalse();

            finish.release();
            close.result();
            Await.until("the successor leads", successor::isLeader);
        }
    }

    @Test
    void leadershipEndsWithTheLeaseAndTheCandidateQueuesAgain() {
        Semaphore finish = new Semaphore(0);
        try (Election election = lock.campaign(hold -> {
            terms.add(hold);
            finish.acquireUninterruptibly();
        })) {
            awaitTerms(1);
            pauseClient();
            assertThat(election.isLeader()).isFalse();
            finish.release();
            awaitTerms(2);
            assertThat(election.isLeader()).isTrue();
            assertThat(terms.get(1).token()).isGreaterThan(terms.get(0).token());
            finish.release(Integer.MAX_VALUE);
        }
    }

    @Test
    void campaignContinuesAfterItsTaskHasFailed() {
        try (Election election = lock.campaign(hold -> {
            if (terms.isEmpty()) {
                terms.add(hold);
                throw new IOException("a failure that this test expects");
            }
            lead(hold);
        })) {
            awaitTerms(2);
            assertThat(election.isLeader()).isTrue();
        }
    }

    @Test
    void closedCandidateLeavesTheQueue() throws Exception {
        lock.run(hold -> {
            Election election = lock.campaign(this::lead);
            cluster.awaitWaiters(name, 1);
            election.close();
            cluster.awaitWaiters(name, 0);
        });
        assertThat(terms).isEmpty();
    }

    @Test
    void closingTheClientEndsTheCampaignAndReleasesItsLock() {
        Election election = lock.campaign(this::lead);
        awaitTerms(1);
        sema.close();
        Background.run(election::await).result();
        cluster.awaitFree(name);
    }

    private void lead(Hold hold) throws InterruptedException {
        terms.add(hold);
        Background.sleepUntilInterrupted();
    }

    private void awaitTerms(int count) {
        Await.until("term " + count + " has begun", () -> terms.size() >= count);
    }
}
