package io.github.semanode;

import com.google.protobuf.Timestamp;
import io.github.semanode.internal.proto.Answer;
import io.github.semanode.internal.proto.Call;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.GetRequest;
import io.github.semanode.internal.proto.GetResponse;
import io.github.semanode.internal.proto.Info;
import io.github.semanode.internal.rpc.Failure;
import io.github.semanode.internal.rpc.Request;
import io.github.semanode.internal.runtime.Alarm;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Timeouts;
import io.github.semanode.internal.runtime.Watchdog;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** One {@link Sema#get}, which reads the holders of a name one page at a time. */
final class Lookup implements Watchdog.Dependent {
    private static final int PAGE_SIZE = 500;

    private final Session session;
    private final String name;
    private final boolean stale;
    private final Alarm limit;
    private final Handoff handoff;
    private Page page;

    // The loop writes these before it completes the handoff.
    private final List<Info> holders = new ArrayList<>();
    private int waiting;

    /** A stale lookup reads the local state of one node, which may be out of date. */
    Lookup(Session session, String name, boolean stale) {
        this.session = session;
        this.name = name;
        this.stale = stale;
        this.limit = new Alarm(session.loop());
        this.handoff = new Handoff();
        this.page = new Page(0);
    }

    /** Runs the lookup, and waits for its result on the caller's thread. */
    LockState run() throws InterruptedException {
        List<Info> infos = readHolders(Timeouts.RESPONSE);
        return new LockState(infos.stream().map(Lookup::holder).toList(), waiting);
    }

    /** Is like {@link #run}, but has its own timeout, and returns all fields of the holders that have not expired. */
    List<Info> readHolders(long timeout) throws InterruptedException {
        if (!session.loop().submit(() -> begin(timeout))) {
            throw session.watchdog().isClosing() ? closed() : session.watchdog().rejection(name);
        }
        try {
            session.watchdog().add(this);
            handoff.await();
        } catch (InterruptedException e) {
            session.loop().submit(() -> finish(null));
            throw e;
        } finally {
            session.watchdog().remove(this);
        }
        handoff.throwIfFailed();
        return holders;
    }

    @Override
    public void clientFailed() {
        handoff.failed(session.watchdog().rejection(name));
    }

    void failBecauseClientCloses() {
        finish(closed());
    }

    private void begin(long timeout) {
        if (!session.add(this)) {
            failBecauseClientCloses();
            return;
        }
        limit.set(session.loop().now() + timeout, this::giveUp);
        page.start();
    }

    private void addPage(GetResponse response) {
        waiting = response.getInfo().getWaiting();
        List<Info> infos = response.getHoldersList();
        boolean isHeld = response.getInfo().getToken() != 0;
        boolean nodeListsNoHolders = isHeld && infos.isEmpty() && page.afterToken == 0;
        if (nodeListsNoHolders) { // an empty result would report the lock as free
            finish(new UpgradingException(describe("the node does not list its holders: upgrade all nodes"), name));
            return;
        }
        infos.stream().filter(info -> !info.getExpired()).forEach(holders::add);
        boolean mayHaveMore = response.getTruncated() || infos.size() == PAGE_SIZE;
        if (!mayHaveMore || infos.isEmpty()) {
            finish(null);
            return;
        }
        page = new Page(infos.getLast().getToken());
        page.start();
    }

    private void giveUp() {
        String reason = "no node completed the request in time: " + page.describeFailures();
        finish(new UnavailableException(describe(reason), name));
    }

    private void finish(@Nullable SemaException error) {
        page.abandon();
        limit.cancel();
        session.remove(this);
        handoff.complete(error);
    }

    private ClientClosedException closed() {
        return new ClientClosedException(describe("the client was closed"), name);
    }

    private String describe(String reason) {
        return "cannot get lock " + Text.quote(name) + ": " + reason;
    }

    static LockState.Holder holder(Info info) {
        Timestamp time = info.getCreatedAt();
        Instant createdAt = Instant.ofEpochSecond(time.getSeconds(), time.getNanos());
        boolean finished = info.getSharing().getFinished();
        return new LockState.Holder(info.getOwner(), info.getToken(), createdAt, finished);
    }

    private final class Page extends Request {
        private final long afterToken;

        Page(long afterToken) {
            super(session.cluster(), Kind.GET);
            this.afterToken = afterToken;
        }

        @Override
        protected Call.Builder call() {
            GetRequest.Builder get = GetRequest.newBuilder()
                    .setName(name)
                    .setStale(stale)
                    .setHolders(PAGE_SIZE)
                    .setHoldersAfter(afterToken);
            return Call.newBuilder().setGet(get);
        }

        @Override
        protected boolean isPatient(long now) {
            return false;
        }

        @Override
        protected boolean matches(Answer answer) {
            return answer.hasGet() && hasName(answer.getGet().getInfo(), name);
        }

        @Override
        protected void received(Answer answer, long sentAt) {
            addPage(answer.getGet());
        }

        @Override
        protected void failed(Failure failure) {
            boolean free = failure.code() == ErrorCode.NOT_FOUND;
            finish(free ? null : failure.toException(name));
        }
    }
}
