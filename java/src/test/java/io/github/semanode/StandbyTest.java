package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.runtime.Text;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;

/** A candidate that has never been elected, and whose credentials all nodes reject. */
class StandbyTest extends VirtualTimeFixture {
    private final String name = LocalCluster.uniqueName();

    @AutoClose
    private final Warnings retries = new Warnings("election " + Text.quote(name) + ": retrying");

    private final Election election = sema.lock(name).campaign(hold -> Background.sleepUntilInterrupted());
    private final Background<Boolean> end = Background.run(election::await);
    private long time;

    @AfterEach
    void stopCampaign() {
        election.stop();
    }

    @Test
    void campaignEndsIfItsCredentialsHaveNeverWorked() {
        rejectUntil(() -> !end.isBlocked() || !retries.messages().isEmpty());
        assertThat(retries.messages()).isEmpty();
        assertThat(end.failure()).isInstanceOf(UnauthenticatedException.class);
    }

    @Test
    void campaignThatHasHadAQueuePositionOutlastsRepeatedRejections() {
        FakeCall queued = next(WAIT);
        queued.queue();
        queued.fail(ErrorCode.UNAUTHENTICATED);
        rejectUntil(() -> retries.messages().size() >= 2 || !end.isBlocked());
        assertThat(end.isBlocked()).isTrue();

        Await.until("the candidate waits again", () -> {
            skipBackoff();
            return !arrived(WAIT).isEmpty();
        });
        next(WAIT).grant();
        Await.until("the candidate leads", election::isLeader);
    }

    private void rejectUntil(BooleanSupplier condition) {
        Await.until("the candidate has had enough rejections", () -> {
            next(WAIT, arrived(WAIT).size()).forEach(call -> call.fail(ErrorCode.UNAUTHENTICATED));
            skipBackoff();
            return condition.getAsBoolean();
        });
    }

    private void skipBackoff() {
        time += 500;
        jumpTo(time);
    }
}
