package io.github.semanode;

import com.google.protobuf.Timestamp;
import io.github.semanode.internal.proto.Answer;
import io.github.semanode.internal.proto.Call;
import io.github.semanode.internal.proto.Cutoff;
import io.github.semanode.internal.proto.CutoffReason;
import io.github.semanode.internal.proto.Info;
import io.github.semanode.internal.proto.TouchRequest;
import io.github.semanode.internal.rpc.Attempts;
import io.github.semanode.internal.rpc.Failure;
import io.github.semanode.internal.rpc.Request;
import io.github.semanode.internal.runtime.Alarm;
import io.github.semanode.internal.runtime.Durations;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Timeouts;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** Renews one grant and maintains its lease, until the lease ends or the grant is released, undone or detached. */
final class Renewer {
    private final Session session;
    private final LockOptions options;
    private final Info grant;
    private final Attempts.Key key;
    private final Lease lease;
    private final Alarm alarm;

    /** Oldest first. A renewal starts on schedule, even if the previous one has no response yet. */
    private final List<Renewal> pending = new ArrayList<>(0);

    private long nextRenewal;
    /** The cluster no longer has the lock. A release could then only free another grant with the same token. */
    private boolean gone;

    private boolean warned;
    private @Nullable Runnable confirmation;

    /** Creates a renewer whose lease counts from {@code since}, before which the TTL cannot have started. */
    Renewer(Session session, LockOptions options, Info grant, Attempts.Key key, long since) {
        this.session = session;
        this.options = options;
        this.grant = grant;
        this.key = key;
        this.lease = session.newLease(options.name(), since + Timeouts.lease(options.usableTtl()));
        this.alarm = new Alarm(session.loop());
        this.nextRenewal = since + Timeouts.renewalInterval(options.usableTtl());
    }

    Lease lease() {
        return lease;
    }

    boolean mayBeCopied() {
        return key.mayBeCopied();
    }

    String name() {
        return options.name();
    }

    LockOptions options() {
        return options;
    }

    Info grant() {
        return grant;
    }

    void start() {
        applyCutoff(grant);
        schedule();
    }

    /**
     * Like {@link #start}, but renews at once. The lease is valid only after that renewal has succeeded. The callback
     * runs then, or when the lease has ended.
     */
    void startWithRenewal(Runnable callback) {
        confirmation = callback;
        nextRenewal = 0;
        start();
    }

    /** Returns how long a wait of the same client may be behind this lock until {@link #warnOfWaiter} is due. */
    long suspiciousWait() {
        return 3 * options.ttl();
    }

    void warnOfWaiter() {
        if (warned || !lease.isHeld()) {
            return;
        }
        warned = true;
        session.warnOfLeak("a wait has been behind lock " + Text.quote(name()) + " of the same client for three TTLs:"
                + " its holder is slow or stuck, was never closed, or is the waiter itself (locks are not reentrant)");
    }

    /** Releases the lock by its token. */
    void release(Consumer<Release.Outcome> listener) {
        if (gone) {
            listener.accept(Release.Outcome.NOT_HELD);
        } else {
            Release.byToken(session, options, grant.getToken(), key, listener);
        }
        stop();
    }

    /** Frees a lock under which no work has begun, regardless of its minimum hold time. */
    void undo(Consumer<Release.Outcome> listener) {
        if (gone) {
            listener.accept(Release.Outcome.DONE);
        } else {
            Release.undo(session, options, key, listener);
        }
        stop();
    }

    /** Ends the lease and its renewals. The lock then expires, unless its holder still releases it. */
    void end(Loss reason) {
        lease.end(reason);
        gone |= reason == Loss.GONE || reason == Loss.REPLACED;
        Runnable callback = confirmation;
        stop();
        if (callback != null) {
            callback.run();
        }
    }

    /** Ends the renewals, and leaves the lock held. */
    void stop() {
        confirmation = null;
        alarm.cancel();
        abandonOldest(pending.size());
        session.remove(this);
    }

    private void schedule() {
        alarm.set(Math.min(nextRenewal, lease.nextChange()), this::tick);
    }

    private void tick() {
        if (lease.isReleased()) {
            return; // the holder's release or detach is on its way to the loop
        }
        if (lease.hasEnded()) {
            end(Loss.LAPSED);
            return;
        }
        long now = session.loop().now();
        if (now >= nextRenewal) {
            nextRenewal = now + Timeouts.renewalInterval(options.usableTtl());
            renew();
        }
        schedule();
    }

    private void renew() {
        for (Renewal earlier : pending) {
            earlier.stopRetrying();
            lease.renewalFailed(earlier.describeFailures());
        }
        pending.removeIf(earlier -> !earlier.hasOpenTries());
        Renewal renewal = new Renewal();
        pending.add(renewal);
        renewal.start();
    }

    private void renewed(Renewal renewal, Info info, long sentAt) {
        if (isOtherGrant(info)) {
            end(Loss.REPLACED);
            return;
        }
        abandonOldest(pending.indexOf(renewal) + 1);
        lease.extend(sentAt + Timeouts.lease(options.usableTtl()));
        applyCutoff(info);
        schedule();
        confirm();
    }

    private void rejected(CutoffReason cutoff) {
        if (cutoff == CutoffReason.CUTOFF_REASON_UNSPECIFIED) {
            end(Loss.GONE);
            return;
        }
        abandonOldest(pending.size());
        nextRenewal = Timeouts.NEVER;
        lease.cutOff(cutoff == CutoffReason.CUTOFF_REASON_MAXIMUM ? Loss.MAXIMUM : Loss.REVOKED);
        schedule();
        confirm();
    }

    private void confirm() {
        Runnable callback = confirmation;
        confirmation = null;
        if (callback != null) {
            callback.run();
        }
    }

    private void abandonOldest(int count) {
        List<Renewal> oldest = pending.subList(0, count);
        oldest.forEach(Renewal::abandon);
        oldest.clear();
    }

    private void applyCutoff(Info info) {
        Cutoff cutoff = info.getCutoff();
        switch (cutoff.getReason()) {
            case CUTOFF_REASON_UNSPECIFIED -> {}
            case CUTOFF_REASON_MAXIMUM ->
                lease.limit(session.loop().now() + Durations.fromProto(cutoff.getRenewableFor()));
            case CUTOFF_REASON_REVOKED, UNRECOGNIZED -> lease.cutOff(Loss.REVOKED);
        }
    }

    /** Tokens repeat in a cluster that is created again, but the time of a grant never changes. */
    boolean isOtherGrant(Info renewed) {
        boolean comparable = grant.hasCreatedAt() && renewed.hasCreatedAt();
        return comparable && millis(grant.getCreatedAt()) != millis(renewed.getCreatedAt());
    }

    private static long millis(Timestamp time) {
        return time.getSeconds() * 1000 + time.getNanos() / 1_000_000;
    }

    private final class Renewal extends Request {
        Renewal() {
            super(session.cluster(), Kind.RENEW);
        }

        @Override
        protected Call.Builder call() {
            TouchRequest.Builder touch = TouchRequest.newBuilder()
                    .setName(options.name())
                    .setToken(grant.getToken())
                    .setAttempt(key.acknowledgment());
            return newCall(Timeouts.OPEN_TRY).setTouch(touch);
        }

        @Override
        protected long patience(long now) {
            return Timeouts.switchTime(options.usableTtl());
        }

        @Override
        protected boolean matches(Answer answer) {
            Info info = answer.getTouch().getInfo();
            return answer.hasTouch() && info.getToken() == grant.getToken() && hasName(info, options.name());
        }

        @Override
        protected void received(Answer answer, long sentAt) {
            renewed(this, answer.getTouch().getInfo(), sentAt);
        }

        @Override
        protected void failed(Failure notHeld) {
            rejected(notHeld.detail().getCutoff());
        }
    }
}
