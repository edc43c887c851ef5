package io.github.semanode.internal.rpc;

import static io.github.semanode.internal.runtime.Timeouts.MILLISECOND;

import io.github.semanode.internal.config.Endpoint;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * One endpoint and its connections. It normally has one. It gets further ones while those fail, because the endpoint
 * may be a load balancer or a name with several addresses, or only the connection may hang.
 */
final class Node {
    private static final int MAX_CONNECTIONS = 8;
    /** Calls that fail together share their next connection, so that many locks cannot cause many handshakes. */
    private static final long DIAL_INTERVAL = 100 * MILLISECOND;

    private final Cluster cluster;
    private final Endpoint endpoint;
    /** Oldest first. */
    private final List<Connection> connections = new ArrayList<>();

    private final RedialBudget redials = new RedialBudget();
    /** Separate, because a release has too few tries to wait for a refill. */
    private final RedialBudget releaseRedials = new RedialBudget();

    private int dials;
    private long nextDialAt;
    private long avoidedUntil;

    Node(Cluster cluster, Endpoint endpoint) {
        this.cluster = cluster;
        this.endpoint = endpoint;
    }

    Endpoint endpoint() {
        return endpoint;
    }

    boolean isAvoided(long now) {
        return now < avoidedUntil;
    }

    void avoidUntil(long time) {
        avoidedUntil = Math.max(avoidedUntil, time);
    }

    boolean hasAddress(String hostAndPort) {
        for (Connection connection : connections) {
            if (connection.hasAddress(hostAndPort)) {
                return true;
            }
        }
        return endpoint.address().equalsIgnoreCase(hostAndPort);
    }

    boolean hasHealthyConnection() {
        return connections.stream().anyMatch(Connection::isHealthy);
    }

    /** Returns a connection that is established and usable, if there is one. */
    @Nullable
    Connection working() {
        for (Connection connection : connections) {
            if (connection.isEstablished() && connection.isUsable()) {
                return connection;
            }
        }
        return null;
    }

    /** Returns the newest connection that is established, even if it is silent or failing. */
    @Nullable
    Connection established() {
        Connection newest = null;
        for (Connection connection : connections) {
            if (connection.isEstablished() && !connection.isRetired()) {
                newest = connection;
            }
        }
        return newest;
    }

    /** Returns the best usable connection, and creates one if there is none. */
    Connection connection(long now) {
        Connection working = working();
        if (working != null) {
            return working;
        }
        for (Connection connection : connections) {
            if (connection.isUsable()) {
                return connection;
            }
        }
        return dial(now);
    }

    /** Records a success, and keeps only the connection on which it arrived. */
    void succeeded(Connection successful) {
        avoidedUntil = 0;
        successful.succeeded();
        if (connections.size() == 1) {
            return;
        }
        for (Connection other : connections()) {
            if (other != successful) {
                other.retire();
            }
        }
    }

    /**
     * Replaces a connection on which the caller was rejected, if the budget allows that. A new one reads the
     * credentials again, and a load balancer may forward it to another node.
     */
    void rejected(Connection connection, Request.Kind kind, long now) {
        RedialBudget budget = kind == Request.Kind.RELEASE ? releaseRedials : redials;
        if (!connection.isRetired() && budget.take(now)) {
            connection.retire();
        }
    }

    /** Returns a copy, so that the caller can close the connections. */
    List<Connection> connections() {
        return List.copyOf(connections);
    }

    void remove(Connection closed) {
        connections.remove(closed);
    }

    private Connection dial(long now) {
        if (connections.size() >= MAX_CONNECTIONS) {
            leastPromising().close(Failure.transport(Cluster.NO_RESPONSE));
        }
        long dialAt = Math.max(now, nextDialAt);
        nextDialAt = Math.min(dialAt, now + DIAL_INTERVAL) + DIAL_INTERVAL;
        Connection connection = new Connection(cluster, this, dials++, dialAt);
        connections.add(connection);
        return connection;
    }

    /**
     * Returns a connection without tries, or else a retired one without renewals, whose waiters can resume on another.
     * The last choice is the newest, because on a slow network the others will respond sooner.
     */
    private Connection leastPromising() {
        for (Connection connection : connections) {
            if (connection.isIdle()) {
                return connection;
            }
        }
        for (Connection connection : connections) {
            if (connection.isRetired() && !connection.hasRenewals()) {
                return connection;
            }
        }
        return connections.getLast();
    }

    @Override
    public String toString() {
        return endpoint.address();
    }
}
