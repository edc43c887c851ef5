package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.internal.runtime.Text;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class ElectionTest extends RealNodeFixture {
    private final List<Hold> terms = new CopyOnWriteArrayList<>();
    private final String lossMessage = "election " + Text.quote(name) + ": the term has ended: leadership was lost: ";

    @AutoClose
    private final Warnings warnings = new Warnings(Text.quote(name));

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

    @Test
    void lossIsLoggedOnceAndBeforeTheTaskReturns() {
        Semaphore finish = new Semaphore(0);
        try (Election election = lock.campaign(hold -> {
            terms.add(hold);
            finish.acquireUninterruptibly();
        })) {
            awaitTerms(1);
            pauseClient();
            assertThat(warnings.await()).singleElement().asString().startsWith(lossMessage);
            finish.release();
            awaitTerms(2);
            assertThat(election.isLeader()).isTrue();
            finish.release(Integer.MAX_VALUE);
        }
        assertThat(warnings.messages()).hasSize(1);
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void lossThatOnlyTheReleaseFindsIsLogged(boolean done) {
        try (Election election = lock.campaign(hold -> {
            if (!terms.isEmpty()) {
                lead(hold);
            }
            terms.add(hold);
            if (done) {
                hold.markDone();
            }
            cluster.cli("release", name, "--force");
        })) {
            awaitTerms(2);
            assertThat(election.isLeader()).isTrue();
        }
        assertThat(warnings.messages()).singleElement().asString().startsWith(lossMessage);
    }

    @Test
    void lossOfAnotherLockIsNotLoggedAsThatOfTheLeadership() {
        Election election = lock.campaign(hold -> {
            throw new LockLostException("another lock has expired", "another");
        });
        try (election) {
            assertThat(warnings.await().get(0)).endsWith("the term has ended: another lock has expired");
        }
    }

    @Test
    void closedLeaderLogsNothing() {
        Election election = lock.campaign(this::lead);
        awaitTerms(1);
        election.close();
        sema.close(); // waits for the threads that log
        assertThat(warnings.messages()).isEmpty();
    }

    @Test
    void leaderCannotDetachItsLock() {
        try (Election election = lock.campaign(this::lead)) {
            awaitTerms(1);
            assertThatThrownBy(terms.get(0)::detach).isInstanceOf(InvalidRequestException.class);
            assertThat(election.isLeader()).isTrue();
        }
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
