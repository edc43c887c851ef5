package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.GET;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.GetResponse;
import io.github.semanode.internal.proto.Info;
import org.junit.jupiter.api.Test;

class LookupTest extends VirtualTimeFixture {
    private final Background<LockState> get = Background.call(() -> sema.get("report"));

    @Test
    void continuesAfterAFullOrTruncatedPage() {
        next(GET).describe(page(1, 500));
        next(GET).describe(page(501, 502).setTruncated(true));
        FakeCall last = next(GET);
        assertThat(last.request().getGet().getHoldersAfter()).isEqualTo(502);
        last.describe(page(503, 503));
        assertThat(get.result().holders()).hasSize(503);
    }

    @Test
    void missingListOfHoldersIsAnErrorInsteadOfAFreeLock() {
        next(GET).describe(GetResponse.newBuilder().setInfo(Info.newBuilder().setToken(7)));
        assertThat(get.failure()).isInstanceOf(UpgradingException.class);
    }

    @Test
    void retriesAfterALeaderChange() {
        next(GET).fail(ErrorCode.NOT_LEADER);
        runTo(1_000);
        next(GET).describe(page(1, 1));
        assertThat(get.result().holders()).hasSize(1);
    }

    @Test
    void outageIsAnErrorInsteadOfAFreeLock() {
        next(GET);
        jumpTo(10_000);
        assertThat(get.failure()).isInstanceOf(UnavailableException.class);
    }

    @Test
    void denialIsAnErrorInsteadOfAFreeLock() {
        next(GET).fail(ErrorCode.DENIED);
        assertThat(get.failure()).isInstanceOf(DeniedException.class);
    }

    @Test
    void interruptEndsTheRetries() {
        next(GET);
        get.thread().interrupt();
        assertThat(get.failure()).isInstanceOf(InterruptedException.class);
        runTo(3_000);
        assertThat(arrived(GET)).isEmpty();
    }

    @Test
    void closingTheClientFailsPendingAndLaterCalls() {
        next(GET);
        sema.close();
        assertThat(get.failure()).isInstanceOf(ClientClosedException.class);
        assertThat(Background.call(() -> sema.get("report")).failure()).isInstanceOf(ClientClosedException.class);
    }

    private static GetResponse.Builder page(long firstToken, long lastToken) {
        GetResponse.Builder page = GetResponse.newBuilder();
        for (long token = firstToken; token <= lastToken; token++) {
            page.addHolders(Info.newBuilder().setToken(token));
        }
        return page;
    }
}
