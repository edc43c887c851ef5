package io.github.semanode.internal.rpc;

import io.github.semanode.internal.config.Credentials;
import io.github.semanode.internal.runtime.Alarm;
import io.github.semanode.internal.runtime.Loop;
import io.github.semanode.internal.runtime.Timeouts;
import java.io.IOException;
import java.util.Objects;
import org.jspecify.annotations.Nullable;

/**
 * One TCP connection to one address of a node. It is never repaired: after a failure, its node makes a new one, which
 * resolves the host name and reads the credentials again. Only a stream whose credentials were rejected is replaced.
 *
 * <p>Renewals have a stream of their own. A node stops reading a stream when too many calls are pending on it, and
 * after it has denied or rate-limited one. The stream of the renewals carries no probes.
 */
public final class Connection {
    private final Cluster cluster;
    private final Node node;
    private final Alarm alarm;

    private CallStream calls;
    private CallStream renewals;
    private Dialer.@Nullable Link link;
    private boolean established;
    /** A try has failed or timed out, and none has succeeded since. */
    private boolean failing;
    /** The connection gets no new tries, and is closed after its last one. */
    private boolean retired;

    private boolean closed;

    /** Creates a connection that accepts tries at once, and dials at the given time. */
    Connection(Cluster cluster, Node node, int addressIndex, long dialAt) {
        this.cluster = cluster;
        this.node = node;
        this.calls = new CallStream(this, cluster, /* forRenewals= */ false);
        this.renewals = new CallStream(this, cluster, /* forRenewals= */ true);
        this.alarm = new Alarm(cluster.loop());
        alarm.set(dialAt, () -> dial(addressIndex));
    }

    /** Returns the link of an established connection. */
    Dialer.Link link() {
        return Objects.requireNonNull(link);
    }

    Node node() {
        return node;
    }

    CallStream stream(boolean forRenewal) {
        CallStream stream = forRenewal ? renewals : calls;
        if (established && !stream.isOpen()) {
            open(stream);
        }
        return stream;
    }

    boolean isEstablished() {
        return established;
    }

    boolean isIdle() {
        return calls.isIdle() && renewals.isIdle();
    }

    boolean hasRenewals() {
        return !renewals.isIdle();
    }

    boolean isRetired() {
        return retired;
    }

    /** Reports whether a new try should use this connection rather than a new one to the same endpoint. */
    boolean isUsable() {
        boolean balancerMayDoBetter = failing && !cluster.hasHealthyConnectionExceptTo(node);
        return !retired && !isSilent() && !balancerMayDoBetter;
    }

    boolean isHealthy() {
        return !retired && !isSilent() && !failing;
    }

    boolean hasAddress(String hostAndPort) {
        return link != null && link.address().equals(hostAndPort);
    }

    @SuppressWarnings("ReferenceEquality") // a snapshot stays the same instance until a file changes
    void retireUnlessItUses(Credentials.Snapshot credentials) {
        if (link != null && link.credentials() != credentials) {
            retire();
        }
    }

    void established() {
        if (established || closed) {
            return;
        }
        established = true;
        calls.setSilent(false);
        renewals.setSilent(false);
        alarm.cancel();
        if (!renewals.isIdle()) {
            open(renewals);
        }
    }

    void succeeded() {
        failing = false;
    }

    void failed() {
        failing = true;
    }

    void streamEnded(Failure failure, boolean hadResponded) {
        if (closed) {
            return;
        }
        if (!hadResponded) {
            cluster.unreachable(node, failure);
        }
        if (established) {
            retire();
        } else {
            close(failure);
        }
    }

    /** Lets the next try open another stream, so that a rejection need not cost a handshake. */
    void streamRejected(boolean forRenewals, Failure failure) {
        if (closed) {
            return;
        }
        cluster.unreachable(node, failure);
        if (forRenewals) {
            renewals = new CallStream(this, cluster, forRenewals);
        } else {
            calls = new CallStream(this, cluster, forRenewals);
        }
        established(); // the rejection can arrive before the stream is ready
    }

    void draining() {
        cluster.avoid(node);
        retire();
    }

    public void retire() {
        retired = true;
        closeIfUnused();
    }

    void closeIfUnused() {
        if (retired && isIdle()) {
            close(Failure.transport("the connection was closed"));
        }
    }

    /** Closes the connection, and fails its open tries. */
    void close(Failure failure) {
        if (closed) {
            return;
        }
        closed = true;
        retired = true;
        alarm.cancel();
        node.remove(this);
        calls.fail(failure);
        renewals.fail(failure);
        if (link != null) {
            link.channel().shutdownNow();
        }
    }

    private boolean isSilent() {
        return calls.isSilent() || renewals.isSilent();
    }

    private void dial(int addressIndex) {
        Loop loop = cluster.loop();
        alarm.set(loop.now() + Timeouts.OPEN_TRY, () -> dialFailed(Cluster.NO_RESPONSE));
        cluster.threads().connect(() -> {
            try {
                Dialer.Link prepared = cluster.dialer().prepare(node.endpoint(), addressIndex);
                if (!loop.submit(() -> connect(prepared))) {
                    prepared.channel().shutdownNow();
                }
            } catch (IOException | RuntimeException | LinkageError e) {
                loop.submit(() -> dialFailed(ConnectionErrors.describe(e)));
            }
        });
    }

    private void connect(Dialer.Link prepared) {
        if (closed) {
            prepared.channel().shutdownNow();
            return;
        }
        link = prepared;
        open(calls);
    }

    private void open(CallStream stream) {
        if (link != null) {
            stream.open(link.channel(), link.headers());
        }
    }

    private void dialFailed(String cause) {
        streamEnded(Failure.transport(cause), false);
    }
}
