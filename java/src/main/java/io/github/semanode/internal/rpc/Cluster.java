package io.github.semanode.internal.rpc;

import static io.github.semanode.internal.runtime.Timeouts.SECOND;

import io.github.semanode.internal.config.Credentials;
import io.github.semanode.internal.config.Endpoint;
import io.github.semanode.internal.config.Settings;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.runtime.Clock;
import io.github.semanode.internal.runtime.Loop;
import io.github.semanode.internal.runtime.Threads;
import io.github.semanode.internal.runtime.Timeouts;
import java.util.ArrayList;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** Selects the connection for each try. It stays at one node, which is the leader if that is one of the endpoints. */
public final class Cluster {
    static final String NO_RESPONSE = "no response";

    /** How long a node is avoided after an error that an election may fix. */
    private static final long AVOID_BRIEFLY = SECOND;
    /** The same for a node that is unreachable, silent, or rejects the credentials. */
    private static final long AVOID = 10 * SECOND;

    private static final long CREDENTIALS_INTERVAL = SECOND;

    private final Clock clock;
    private final Loop loop;
    private final Threads threads;
    private final Credentials credentials;
    private final Dialer dialer;
    private final List<Node> nodes = new ArrayList<>();
    private final RetryBudget budget = new RetryBudget();
    private final SlowResponses slowResponses = new SlowResponses();
    private final FirstResponse firstResponse;

    /** The index of the node that new requests try first. */
    private int current;

    private int pauses;
    private long checkCredentialsAt;

    public Cluster(Settings settings, Clock clock, Loop loop, Threads threads) {
        this.clock = clock;
        this.loop = loop;
        this.threads = threads;
        this.credentials = settings.credentials();
        this.dialer = new Dialer(settings, loop, threads::connect);
        this.firstResponse = new FirstResponse(loop);
        for (Endpoint endpoint : settings.endpoints()) {
            nodes.add(new Node(this, endpoint));
        }
    }

    Loop loop() {
        return loop;
    }

    Threads threads() {
        return threads;
    }

    public Dialer dialer() {
        return dialer;
    }

    RetryBudget budget() {
        return budget;
    }

    SlowResponses slowResponses() {
        return slowResponses;
    }

    public FirstResponse firstResponse() {
        return firstResponse;
    }

    int size() {
        return nodes.size();
    }

    boolean hasHealthyConnectionExceptTo(Node excluded) {
        return nodes.stream().anyMatch(node -> node != excluded && node.hasHealthyConnection());
    }

    /**
     * Returns the connection for a try.
     *
     * @param tried the nodes to skip, which must not be all
     * @param cannotWaitForHandshake prefers even a silent connection to a new one. If all nodes are slow, it responds
     *     a round trip sooner.
     */
    public Connection pick(List<Node> tried, boolean cannotWaitForHandshake, long now) {
        if (now >= checkCredentialsAt) {
            checkCredentials();
        }
        Node best = null;
        for (int i = 0; i < nodes.size(); i++) {
            Node node = nodes.get((current + i) % nodes.size());
            if (tried.contains(node)) {
                continue;
            }
            Connection working = node.working();
            if (working != null && !node.isAvoided(now)) {
                return working;
            }
            if (best == null || isBetter(node, best, now)) {
                best = node;
            }
        }
        if (best == null) {
            throw new IllegalArgumentException("all nodes were tried");
        }
        Connection established = cannotWaitForHandshake ? anyEstablished() : null;
        if (established != null) {
            return established;
        }
        firstResponse.expect(best);
        return best.connection(now);
    }

    /** Records a successful response. If the node has forwarded the call, {@code leader} is the leader's address. */
    void succeeded(Connection connection, String leader, long now) {
        if (connection.isRetired()) {
            return; // its node may be shutting down
        }
        Node node = connection.node();
        node.succeeded(connection);
        Node preferred = nodes.get(current);
        boolean isBetterChoice = leader.isEmpty() || preferred.working() == null;
        if (preferred != node && isBetterChoice) {
            current = nodes.indexOf(node);
        }
        Node reported = find(leader);
        if (reported != null
                && !reported.isAvoided(now)
                && reported.connection(now).isEstablished()) {
            current = nodes.indexOf(reported);
        }
    }

    void failed(Connection connection, Request.Kind kind, Failure failure, long now) {
        if (failure.code() == ErrorCode.UNAUTHENTICATED) {
            checkCredentials(); // the retry may stay on this connection, and the files may have been corrected
        }
        if (failure.rejectsCredentials()) {
            connection.node().rejected(connection, kind, now);
        } else {
            connection.failed();
        }
        leave(connection.node(), now + (failure.rejectsCredentials() ? AVOID : AVOID_BRIEFLY));
        Node reported = find(failure.detail().getLeader().getGrpcAddr());
        if (reported != null && !reported.isAvoided(now)) {
            current = nodes.indexOf(reported);
        }
    }

    void timedOut(CallStream stream, long now) {
        Connection connection = stream.connection();
        connection.failed();
        leave(connection.node(), now + (stream.isSilent() ? AVOID : AVOID_BRIEFLY));
    }

    void avoid(Node node) {
        leave(node, loop.now() + AVOID);
    }

    void unreachable(Node node, Failure failure) {
        avoid(node);
        firstResponse.failed(node, failure);
    }

    /** Closes the connections after the process was suspended or restored. They are unlikely to have survived. */
    public void checkForPause() {
        if (pauses != clock.pauses()) {
            pauses = clock.pauses();
            closeConnections("the process was suspended or restored");
        }
    }

    public void closeConnections(String reason) {
        for (Node node : nodes) {
            for (Connection connection : node.connections()) {
                connection.close(Failure.transport(reason));
            }
        }
    }

    private static boolean isBetter(Node node, Node other, long now) {
        if (node.isAvoided(now) != other.isAvoided(now)) {
            return other.isAvoided(now);
        }
        return node.working() != null && other.working() == null;
    }

    private @Nullable Connection anyEstablished() {
        Connection fallback = null;
        for (int i = 0; i < nodes.size(); i++) {
            Node node = nodes.get((current + i) % nodes.size());
            if (node.working() != null) {
                return node.working();
            }
            if (fallback == null) {
                fallback = node.established();
            }
        }
        return fallback;
    }

    private void leave(Node node, long until) {
        node.avoidUntil(until);
        if (nodes.get(current) == node) {
            current = (current + 1) % nodes.size();
        }
    }

    private @Nullable Node find(String address) {
        if (address.isEmpty()) {
            return null;
        }
        for (Node node : nodes) {
            if (node.hasAddress(address)) {
                return node;
            }
        }
        return null;
    }

    /** Retires the connections whose credentials have changed on disk. One check runs at a time, in the background. */
    private void checkCredentials() {
        boolean isChecking = checkCredentialsAt == Timeouts.NEVER;
        if (isChecking || !credentials.hasFiles()) {
            return;
        }
        checkCredentialsAt = Timeouts.NEVER;
        threads.connect(() -> {
            Credentials.Snapshot latest = credentials.load();
            loop.submit(() -> useOnly(latest));
        });
    }

    private void useOnly(Credentials.Snapshot latest) {
        checkCredentialsAt = loop.now() + CREDENTIALS_INTERVAL;
        for (Node node : nodes) {
            for (Connection connection : node.connections()) {
                connection.retireUnlessItUses(latest);
            }
        }
    }
}
