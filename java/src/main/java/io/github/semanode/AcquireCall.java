package io.github.semanode;

import static io.github.semanode.internal.runtime.Timeouts.NEVER;
import static io.github.semanode.internal.runtime.Timeouts.SECOND;

import io.github.semanode.internal.proto.AcquireRequest;
import io.github.semanode.internal.proto.Answer;
import io.github.semanode.internal.proto.Call;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.Info;
import io.github.semanode.internal.proto.Part;
import io.github.semanode.internal.proto.Status;
import io.github.semanode.internal.proto.WaitRequest;
import io.github.semanode.internal.rpc.Attempts;
import io.github.semanode.internal.rpc.Failure;
import io.github.semanode.internal.rpc.Request;
import io.github.semanode.internal.runtime.Durations;
import io.github.semanode.internal.runtime.Loop;
import io.github.semanode.internal.runtime.Timeouts;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** One attempt of an {@link Acquisition}: an acquire or a wait, whose tries all have the same idempotency key. */
final class AcquireCall extends Request {
    /** The node's own timeout only removes the waiter of a client that has vanished. The client's undo comes first. */
    private static final long NODE_TIMEOUT_DELAY = SECOND;

    private final Acquisition acquisition;
    private final Loop loop;
    private final LockOptions options;
    private final boolean waits;
    private final Attempts.Key key;

    private long firstSentAt = NEVER;
    private @Nullable Info holder;
    private boolean finished;

    AcquireCall(Acquisition acquisition, Session session, LockOptions options, boolean waits) {
        super(session.cluster(), waits ? Kind.WAIT : Kind.ACQUIRE);
        this.acquisition = acquisition;
        this.loop = session.loop();
        this.options = options;
        this.waits = waits;
        this.key = session.attempts().open();
    }

    Attempts.Key key() {
        return key;
    }

    /** Returns the earliest time at which any try can have been granted the lock. */
    long firstSentAt() {
        return firstSentAt;
    }

    /** Returns the holder behind which the cluster has queued this attempt, if it has reported that. */
    @Nullable
    Info holder() {
        return holder;
    }

    /** Reports whether the cluster rejected the attempt as finished. An undo could release a restored copy's lock. */
    boolean isFinished() {
        return finished;
    }

    @Override
    protected Call.Builder call() {
        long now = loop.now();
        firstSentAt = Math.min(firstSentAt, now);
        if (!waits) {
            return newCall(Timeouts.OPEN_TRY).setAcquire(acquireRequest());
        }
        long end = acquisition.deadline();
        return newCall(end == NEVER ? NEVER : end - now + NODE_TIMEOUT_DELAY).setWait(waitRequest());
    }

    @Override
    protected boolean mayRepeat() {
        return !key.mayBeCopied();
    }

    @Override
    protected boolean isPatient(long now) {
        return !acquisition.isWaitOver(now);
    }

    @Override
    protected boolean matches(Answer answer) {
        if (waits ? !answer.hasWait() : !answer.hasAcquire()) {
            return false;
        }
        Info info = infoOf(answer);
        return switch (info.getStatus()) {
            case ACQUIRED -> isOwnGrant(info);
            case RELEASED_IN_THE_MEAN_TIME, FORCED_RELEASED -> isAboutOwnName(info);
            case OWNED_BY_SOMEONE_ELSE -> !waits && isAboutOwnName(info);
            case STATUS_UNSPECIFIED, UNRECOGNIZED -> isQueuePosition(answer);
        };
    }

    @Override
    protected void received(Answer answer, long sentAt) {
        Info info = infoOf(answer);
        if (isQueuePosition(answer)) {
            holder = answer.getWait().getHolder();
            acquisition.queued(holder);
        } else if (info.getStatus() == Status.ACQUIRED) {
            acquisition.granted(this, info);
        } else {
            acquisition.refused(info);
        }
    }

    @Override
    protected void failed(Failure failure) {
        finished = failure.code() == ErrorCode.ATTEMPT_FINISHED;
        acquisition.attemptFailed(this, failure);
    }

    private AcquireRequest.Builder acquireRequest() {
        AcquireRequest.Builder request = AcquireRequest.newBuilder()
                .setName(options.name())
                .setOwner(options.owner())
                .setAttempt(key.toProto(mayHaveApplied()));
        if (options.hasTerms()) {
            return request.setTerms(options.terms());
        }
        return request.setTimeout(Durations.toProto(options.ttl()));
    }

    private WaitRequest.Builder waitRequest() {
        // Without this flag, a node reports no position for a retry. A limited wait needs one to end on time.
        boolean needsPosition = mayHaveApplied() && holder == null && acquisition.deadline() != NEVER;
        WaitRequest.Builder request = WaitRequest.newBuilder()
                .setName(options.name())
                .setOwner(options.owner())
                .setAttempt(key.toProto(mayHaveApplied()))
                .setPositions(needsPosition);
        if (options.hasTerms()) {
            return request.setTerms(options.terms());
        }
        return request.setTimeout(Durations.toProto(options.ttl()));
    }

    private Info infoOf(Answer answer) {
        return waits ? answer.getWait().getInfo() : answer.getAcquire().getInfo();
    }

    private boolean isOwnGrant(Info grant) {
        List<Part> granted = grant.getSharing().getTerms().getExtra().getAlsoList();
        List<Claim> requested = options.further();
        if (granted.size() != requested.size()) {
            return false;
        }
        for (int i = 0; i < granted.size(); i++) {
            if (!granted.get(i).getName().equals(requested.get(i).name())) {
                return false;
            }
        }
        return grant.getToken() != 0
                && hasName(grant, options.name())
                && grant.getOwner().equals(options.owner());
    }

    /** A refusal describes whichever name blocks the request. */
    private boolean isAboutOwnName(Info refusal) {
        return options.claims().stream().anyMatch(claim -> hasName(refusal, claim.name()));
    }
}
