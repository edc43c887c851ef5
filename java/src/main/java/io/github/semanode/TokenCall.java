package io.github.semanode;

import io.github.semanode.internal.proto.Answer;
import io.github.semanode.internal.proto.Call;
import io.github.semanode.internal.proto.Cutoff;
import io.github.semanode.internal.proto.CutoffReason;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.Info;
import io.github.semanode.internal.proto.ReleaseRequest;
import io.github.semanode.internal.proto.TouchRequest;
import io.github.semanode.internal.rpc.Failure;
import io.github.semanode.internal.rpc.Request;
import io.github.semanode.internal.runtime.Alarm;
import io.github.semanode.internal.runtime.Durations;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Timeouts;
import io.github.semanode.internal.runtime.Watchdog;
import org.jspecify.annotations.Nullable;

/**
 * One renewal or release by token, apart from any {@link Renewer}. The caller's thread starts it and waits for it. An
 * interrupt does not end that wait, which has a time limit.
 */
final class TokenCall extends Request implements Session.FinalCall, Watchdog.Dependent {
    private enum Operation {
        TOUCH("renew"),
        RELEASE("release");

        private final String verb;

        Operation(String verb) {
            this.verb = verb;
        }
    }

    private final Session session;
    private final Operation operation;
    private final String name;
    private final long token;
    private final long timeLimit;
    private final Alarm limit;
    private final Handoff handoff = new Handoff();

    // The loop writes these before it completes the handoff.
    private Info grant = Info.getDefaultInstance();
    private boolean released;

    private TokenCall(Session session, Operation operation, String name, long token, long timeLimit) {
        super(session.cluster(), Kind.RELEASE); // unlike RENEW, this kind fails once all nodes reject the credentials
        this.session = session;
        this.operation = operation;
        this.name = name;
        this.token = token;
        this.timeLimit = timeLimit;
        this.limit = new Alarm(session.loop());
    }

    /** Starts a renewal, whose result {@link #awaitGrant} returns. */
    static TokenCall touch(Session session, String name, long token, long timeLimit) {
        return new TokenCall(session, Operation.TOUCH, name, token, timeLimit).submit();
    }

    /** Starts a release, whose result {@link #awaitReleased} returns. */
    static TokenCall release(Session session, String name, long token) {
        return new TokenCall(session, Operation.RELEASE, name, token, Timeouts.RESPONSE).submit();
    }

    /** Returns the renewed grant, or throws a LockLostException if the work under it must stop. */
    Info awaitGrant() {
        await();
        return grant;
    }

    /** Returns false if the lock had ended before the release. */
    boolean awaitReleased() {
        await();
        return released;
    }

    @Override
    public void clientFailed() {
        handoff.failed(session.watchdog().rejection(name));
    }

    @Override
    public void giveUp() {
        finish(closed());
    }

    @Override
    protected Call.Builder call() {
        Call.Builder call = newCall(Timeouts.OPEN_TRY);
        return switch (operation) {
            case TOUCH -> call.setTouch(TouchRequest.newBuilder().setName(name).setToken(token));
            case RELEASE ->
                call.setRelease(ReleaseRequest.newBuilder().setName(name).setToken(token));
        };
    }

    @Override
    protected boolean isPatient(long now) {
        return false;
    }

    @Override
    protected boolean matches(Answer answer) {
        Info info = answer.getTouch().getInfo();
        return switch (operation) {
            case TOUCH -> answer.hasTouch() && info.getToken() == token && hasName(info, name);
            case RELEASE -> answer.hasRelease();
        };
    }

    @Override
    protected void received(Answer answer, long sentAt) {
        switch (operation) {
            case TOUCH -> renewed(answer.getTouch().getInfo());
            case RELEASE -> finishRelease(answer.getRelease().getReleased());
        }
    }

    @Override
    protected void failed(Failure failure) {
        if (failure.code() == ErrorCode.NOT_HELD) {
            notHeld(failure.detail().getCutoff());
            return;
        }
        SemaException error = failure.toException(name);
        finish(error instanceof UnavailableException ? unconfirmed(failure.message()) : error);
    }

    private TokenCall submit() {
        if (token <= 0) { // the protocol reads a release with token 0 as an undo
            throw new InvalidRequestException(describe("the token must be positive, not " + token), name);
        }
        if (!session.loop().submit(this::begin)) {
            throw session.watchdog().isClosing() ? closed() : session.watchdog().rejection(name);
        }
        return this;
    }

    private void await() {
        try {
            session.watchdog().add(this);
            handoff.awaitUninterruptibly();
        } finally {
            session.watchdog().remove(this);
        }
        handoff.throwIfFailed();
    }

    private void begin() {
        if (!session.add(this)) {
            giveUp();
            return;
        }
        limit.set(session.loop().now() + timeLimit, this::timeOut);
        start();
    }

    /** A renewal succeeds during the grace period of a revocation, although the work must stop. */
    private void renewed(Info info) {
        grant = info;
        Cutoff cutoff = info.getCutoff();
        boolean hasCutoff = cutoff.getReason() != CutoffReason.CUTOFF_REASON_UNSPECIFIED;
        boolean isBeforeMaximum = cutoff.getReason() == CutoffReason.CUTOFF_REASON_MAXIMUM
                && Durations.fromProto(cutoff.getRenewableFor()) > 0;
        finish(hasCutoff && !isBeforeMaximum ? loss(cutoff.getReason()) : null);
    }

    private void notHeld(CutoffReason cutoff) {
        switch (operation) {
            case TOUCH -> finish(loss(cutoff));
            case RELEASE -> finishRelease(false);
        }
    }

    /** If another try may have arrived, it has most likely released the lock. */
    private void finishRelease(boolean releasedByThisTry) {
        released = releasedByThisTry || mayHaveApplied();
        finish(null);
    }

    private void timeOut() {
        finish(unconfirmed("no node completed the request in time: " + describeFailures()));
    }

    private void finish(@Nullable SemaException error) {
        abandon();
        limit.cancel();
        session.remove(this);
        handoff.complete(error);
    }

    private LockLostException loss(CutoffReason cutoff) {
        return switch (cutoff) {
            case CUTOFF_REASON_UNSPECIFIED -> new LockLostException(describe("it expired or was released"), name);
            case CUTOFF_REASON_MAXIMUM -> Loss.MAXIMUM.toException(name, "");
            case CUTOFF_REASON_REVOKED, UNRECOGNIZED -> Loss.REVOKED.toException(name, "");
        };
    }

    private SemaException unconfirmed(String reason) {
        if (mayHaveApplied()) {
            return new OutcomeUnknownException(describe(reason), name);
        }
        return new UnavailableException(describe(reason), name);
    }

    private ClientClosedException closed() {
        return new ClientClosedException(describe("the client was closed"), name);
    }

    private String describe(String reason) {
        return "cannot " + operation.verb + " lock " + Text.quote(name) + ": " + reason;
    }
}
