package io.github.semanode.internal.rpc;

import static io.github.semanode.internal.runtime.Timeouts.MILLISECOND;
import static io.github.semanode.internal.runtime.Timeouts.SECOND;

import io.github.semanode.internal.proto.Answer;
import io.github.semanode.internal.proto.Call;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.Info;
import io.github.semanode.internal.runtime.Alarm;
import io.github.semanode.internal.runtime.Timeouts;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.ThreadLocalRandom;
import org.jspecify.annotations.Nullable;

/**
 * One call, and the retry policy of all calls. Every call is idempotent, so after a silence the request also tries the
 * next node and leaves the earlier try open. The first result counts.
 *
 * <p>A request continues until it has a result, an error that no retry can fix, or until its owner abandons it.
 */
public abstract class Request {
    public enum Kind {
        ACQUIRE,
        WAIT,
        RENEW,
        RELEASE,
        GET,
    }

    private static final long FIRST_BACKOFF = 25 * MILLISECOND;
    private static final long MAX_BACKOFF = SECOND;
    /** A wait that has lasted this long was working, so its next retry starts with the first backoff again. */
    private static final long USEFUL_WAIT = 250 * MILLISECOND;
    /** A request gives up after one refusal for each endpoint, and this many more for a load balancer. */
    private static final int EXTRA_REFUSALS = 3;
    /** A waiter that has left this many slow connections in a row cannot expect a faster one. */
    private static final int MOVES_UNTIL_PATIENT = 3;

    private final Cluster cluster;
    private final Kind kind;
    private final Alarm alarm;

    private final List<Try> open = new ArrayList<>(1);
    /** The try whose failure or silence leads to the next one. It is null during a backoff. */
    private @Nullable Try latest;
    /** The nodes that have failed in this round through the endpoints. */
    private final List<Node> tried = new ArrayList<>(0);

    private final Map<Node, String> causes = new LinkedHashMap<>();
    private long backoff = FIRST_BACKOFF;
    private long connectTimeout = Timeouts.CONNECT;
    private int refusals;
    private int moves;
    private boolean retried;
    private boolean retrying = true;
    private boolean earlierTryMayHaveApplied;

    protected Request(Cluster cluster, Kind kind) {
        this.cluster = cluster;
        this.kind = kind;
        this.alarm = new Alarm(cluster.loop());
    }

    /** Returns the call for a try that is being sent. */
    protected abstract Call.Builder call();

    /** Reports whether a response repeats this request. A faulty proxy could return that of another one. */
    protected abstract boolean matches(Answer answer);

    /** Receives the result, or the queue position of a wait. */
    protected abstract void received(Answer answer, long sentAt);

    /** Receives an error that no retry can fix. */
    protected abstract void failed(Failure failure);

    /** Returns how long a try may go without a response before the next one starts. It does not apply to waits. */
    protected long patience(long now) {
        return Timeouts.TRY + cluster.slowResponses().extension(now);
    }

    /** Reports whether the request may be sent again. If not, it fails. */
    protected boolean mayRepeat() {
        return true;
    }

    /** Reports whether the request should outlast errors that only an operator can fix, such as a wrong certificate. */
    protected boolean isPatient(long now) {
        return true;
    }

    /** Returns a call that the node ends after the timeout, which may be {@link Timeouts#NEVER}. */
    protected static Call.Builder newCall(long timeout) {
        long micros = timeout == Timeouts.NEVER ? 0 : Math.max(1, timeout / 1000);
        return Call.newBuilder().setTimeoutMicros(micros);
    }

    /** Reports whether a response describes the requested name, which the stream omits. */
    protected static boolean hasName(Info info, String requested) {
        return info.getName().isEmpty() || info.getName().equals(requested);
    }

    public static boolean isQueuePosition(Answer answer) {
        return answer.hasWait() && !answer.getWait().hasInfo();
    }

    public final void start() {
        tryNext();
    }

    /** Starts no further tries, but still accepts the result of an open one. */
    public final void stopRetrying() {
        retrying = false;
        alarm.cancel();
    }

    /** Ends the request. The cluster may still execute the tries that were sent. */
    public final void abandon() {
        stopRetrying();
        while (!open.isEmpty()) {
            close(open.getFirst(), true);
        }
    }

    /** Makes later requests start at another node, for a caller that gives up before this one would move on. */
    public final void avoidNodeIfSilent() {
        if (latest != null && latest.stream.heardAt() < latest.startedAt) {
            causes.putIfAbsent(latest.connection().node(), Cluster.NO_RESPONSE);
            latest.stream.setSilent(true);
            cluster.timedOut(latest.stream, cluster.loop().now());
        }
    }

    public final boolean hasOpenTries() {
        return !open.isEmpty();
    }

    /** Reports whether a try may have taken effect, apart from the one whose result was received. */
    public final boolean mayHaveApplied() {
        for (Try other : open) {
            if (other.sent) {
                return true;
            }
        }
        return earlierTryMayHaveApplied;
    }

    /** Lists the endpoints that were tried, each with its last failure. */
    public final String describeFailures() {
        StringJoiner text = new StringJoiner(", ").setEmptyValue(Cluster.NO_RESPONSE);
        causes.forEach((node, cause) -> text.add(node + " (" + cause + ")"));
        return text.toString();
    }

    /** Called by the stream when it has sent a try. */
    final void trySent(Try sent) {
        connectTimeout = Timeouts.CONNECT;
        if (kind != Kind.WAIT) {
            return;
        }
        // An earlier try that is still waiting for its connection would later displace this one at the leader.
        for (int i = open.indexOf(sent) - 1; i >= 0; i--) {
            if (!open.get(i).sent) {
                close(open.get(i), false);
            }
        }
    }

    /** Called by the stream for each response to a try. */
    final void tryAnswered(Try answered, Answer answer, long now) {
        if (answer.hasError()) {
            tryFailed(answered, Failure.decode(answer.getError()));
            return;
        }
        if (!matches(answer)) {
            String message =
                    "the response belongs to another request: check any proxy between the client and the nodes";
            answered.connection().close(Failure.transport(message));
            return;
        }
        refusals = 0;
        if (isQueuePosition(answer)) {
            earlierTryMayHaveApplied = true;
            answered.connection().node().succeeded(answered.connection()); // a position does not name the leader
        } else {
            cluster.succeeded(answered.connection(), answer.getLeader(), now);
            finish(answered);
        }
        if (kind != Kind.WAIT) {
            cluster.slowResponses().observe(now - answered.startedAt, now);
        }
        received(answer, answered.startedAt);
    }

    /** Called by the stream when a try has failed, or the stream has ended. */
    final void tryFailed(Try failed, Failure failure) {
        long now = cluster.loop().now();
        boolean mayHaveQueued = kind == Kind.WAIT && failure.detail().hasFull();
        close(failed, failure.leavesOutcomeUnknown() || mayHaveQueued);
        causes.put(failed.connection().node(), failure.message());
        countRefusal(failed, failure, now);
        if (isFinal(failure, now)) {
            abandon();
            failed(failure);
            return;
        }
        if (failed != latest || !retrying) {
            return; // for example, a repeated wait has ended the earlier one
        }
        latest = null;
        if (kind == Kind.WAIT && now - failed.startedAt >= USEFUL_WAIT) {
            backoff = FIRST_BACKOFF;
        }
        if (!affectsAllNodes(failure)) {
            leave(failed, now);
            cluster.failed(failed.connection(), kind, failure, now);
        }
        retryAfter(nextBackoff(now), now);
    }

    private void tryNext() {
        cluster.checkForPause();
        if (!mayRepeat()) {
            abandon();
            failed(Failure.transport("the process was suspended or restored"));
            return;
        }
        long now = cluster.loop().now();
        boolean cannotWaitForHandshake = kind == Kind.RENEW && !retried;
        Connection connection = cluster.pick(tried, cannotWaitForHandshake, now);
        Try next = connection.stream(kind == Kind.RENEW).enqueue(this, now);
        open.add(next);
        latest = next;
        checkSilenceAt(silentAt(next, now), next, now);
    }

    /** Returns the time at which the next try must start, unless the node gives a sign of life before. */
    private long silentAt(Try current, long now) {
        if (!current.connection().isEstablished()) {
            long extension = mayBeQueued() ? 0 : cluster.slowResponses().extension(now);
            return current.startedAt + Math.min(connectTimeout + extension, patience(now));
        }
        if (kind != Kind.WAIT) {
            // A busy node responds to probes. Less patience with it would only add to its load.
            long frozenAt = Math.max(current.startedAt, current.stream.heardAt()) + Timeouts.FROZEN_NODE;
            return Math.min(current.startedAt + patience(now), frozenAt);
        }
        if (moves >= MOVES_UNTIL_PATIENT) {
            return Math.max(current.startedAt, current.stream.heardAt()) + Timeouts.SLOW_NODE;
        }
        return Math.max(current.startedAt, current.stream.aliveAt()) + Timeouts.WAITER_SILENCE;
    }

    /** Checks earlier if the time is far off, because a patient waiter stops being patient at a fast node. */
    private void checkSilenceAt(long time, Try current, long now) {
        alarm.set(Math.min(time, now + Timeouts.WAITER_SILENCE), () -> checkSilence(current));
    }

    private void checkSilence(Try current) {
        long now = cluster.loop().now();
        if (current.stream.isFastEnoughForWaiters()) {
            moves = 0;
        }
        long silentAt = silentAt(current, now);
        if (now < silentAt) {
            checkSilenceAt(silentAt, current, now);
            return;
        }
        if (current.sent) {
            moves++;
        } else {
            connectTimeout = Timeouts.TRY;
        }
        latest = null;
        causes.putIfAbsent(current.connection().node(), Cluster.NO_RESPONSE);
        leave(current, now);
        if (kind == Kind.WAIT || current.stream.heardAt() < current.startedAt) {
            current.stream.setSilent(true);
        }
        cluster.timedOut(current.stream, now);
        retryAfter(0, now);
    }

    private void leave(Try left, long now) {
        if (left.wasAccepted(now)) {
            tried.clear(); // the earlier failures are out of date
        }
        tried.add(left.connection().node());
        if (tried.size() >= cluster.size()) {
            tried.clear();
        }
    }

    private void retryAfter(long delay, long now) {
        retried = true;
        boolean delayMayCostLockOrPosition = kind == Kind.RENEW || mayBeQueued();
        long budgetDelay = delayMayCostLockOrPosition ? 0 : cluster.budget().reserve(now);
        alarm.set(now + Math.max(delay, budgetDelay), this::tryNext);
    }

    private long nextBackoff(long now) {
        long delay = ThreadLocalRandom.current().nextLong(backoff);
        backoff = Math.min(2 * backoff, Math.min(MAX_BACKOFF, patience(now)));
        return delay;
    }

    private boolean mayBeQueued() {
        return kind == Kind.WAIT && mayHaveApplied();
    }

    /** Reports whether another node would only forward the request to the same full queue or limit. */
    private boolean affectsAllNodes(Failure failure) {
        boolean busy = failure.code() == ErrorCode.OVERLOADED || failure.code() == ErrorCode.LIMIT;
        return busy && !mayBeQueued(); // a waiter's own node may be the one that is full
    }

    private void countRefusal(Try failed, Failure failure, long now) {
        if (failed.wasAccepted(now)) {
            refusals = 0; // for example, a proxy ends every long wait with an error
        }
        boolean refusedByNode = failure.rejectsCredentials() || failure.code() == ErrorCode.UNRECOGNIZED;
        switch (failure.source()) {
            case NODE -> refusals = refusedByNode ? refusals + 1 : 0;
            case INTERMEDIARY, CERTIFICATE -> refusals++;
            case TRANSPORT -> {} // an unreachable node shows nothing about the others
        }
    }

    private boolean isFinal(Failure failure, long now) {
        if (kind == Kind.RENEW) {
            return failure.code() == ErrorCode.NOT_HELD;
        }
        boolean allRefuse = refusals >= cluster.size() + EXTRA_REFUSALS;
        // Nodes disagree while a new access file is being distributed. That must not cost a position or leave a lock.
        boolean hasSomethingToLose = kind == Kind.RELEASE || mayBeQueued();
        return switch (failure.code()) {
            case INVALID, NOT_HELD, NOT_FOUND, ATTEMPT_FINISHED, MEMBERSHIP, UPGRADING -> true;
            case NOT_LEADER, OVERLOADED, OUTCOME_UNKNOWN, CLOSED -> false;
            case LIMIT -> kind != Kind.RELEASE;
            case DENIED -> allRefuse || !hasSomethingToLose;
            case UNAUTHENTICATED, UNRECOGNIZED -> allRefuse; // a new connection reads the credentials again
            case ERROR_CODE_UNSPECIFIED ->
                switch (failure.source()) {
                    case CERTIFICATE -> refusals >= cluster.size() && !isPatient(now);
                    case INTERMEDIARY -> allRefuse;
                    case NODE, TRANSPORT -> false;
                };
        };
    }

    private void finish(Try successful) {
        close(successful, false);
        abandon();
        if (retried) {
            cluster.budget().retrySucceeded();
        }
    }

    private void close(Try closed, boolean outcomeUnknown) {
        earlierTryMayHaveApplied |= closed.sent && outcomeUnknown;
        open.remove(closed);
        closed.stream.forget(closed);
    }
}
