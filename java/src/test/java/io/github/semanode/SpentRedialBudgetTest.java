package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.RELEASE;
import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;
import static io.github.semanode.internal.proto.Call.RequestCase.WAIT;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.Call.RequestCase;
import io.github.semanode.internal.proto.ErrorCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Rejected renewals have used up their budget of new connections. */
class SpentRedialBudgetTest extends VirtualTimeFixture {
    private static final long SPENT_AT = INTERVAL + 4_000;

    private static Path tokenFile;
    private Hold hold;

    @BeforeAll
    static void writeToken(@TempDir Path dir) throws IOException {
        tokenFile = Files.writeString(dir.resolve("token"), "sema_" + "a".repeat(48));
    }

    @Override
    List<String> endpoints() {
        return List.of(first.address());
    }

    @Override
    Sema.Builder builder() {
        return Sema.builder().tokenFile(tokenFile);
    }

    @BeforeEach
    void spendBudget() {
        hold = hold(lock);
        for (long time = INTERVAL; time < SPENT_AT; time += 1_000) {
            jumpTo(time);
            next(TOUCH).fail(ErrorCode.UNAUTHENTICATED);
        }
        jumpTo(SPENT_AT);
    }

    @Test
    void releaseStillGetsANewConnection() {
        hold.release(loss -> {});
        assertRetriedOnNewConnection(RELEASE);
    }

    @Test
    void correctedTokenFileAppliesToTheNextTry() throws IOException {
        Files.writeString(tokenFile, "sema_" + "b".repeat(48));
        Background.call(sema.lock("other")::acquire);
        assertRetriedOnNewConnection(WAIT);
    }

    private void assertRetriedOnNewConnection(RequestCase kind) {
        FakeCall rejected = next(kind);
        rejected.fail(ErrorCode.UNAUTHENTICATED);
        jumpTo(SPENT_AT + 500);
        assertThat(next(kind).exchange().connection())
                .isNotEqualTo(rejected.exchange().connection());
    }
}
