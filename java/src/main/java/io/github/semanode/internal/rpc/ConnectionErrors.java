package io.github.semanode.internal.rpc;

import io.github.semanode.internal.config.Endpoint;
import io.grpc.Status;
import io.grpc.netty.shaded.io.netty.handler.ssl.NotSslRecordException;
import java.net.ConnectException;
import java.net.UnknownHostException;
import java.nio.channels.ClosedChannelException;
import java.security.cert.CertPathBuilderException;
import java.security.cert.CertificateException;
import java.util.List;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.net.ssl.SSLException;
import org.jspecify.annotations.Nullable;

/** Describes why a connection has failed, for the user who has to fix it. */
public final class ConnectionErrors {
    private static final String CHECK_ENDPOINTS = "check endpoints (SEMANODE_ENDPOINTS)";
    private static final String CERTIFICATE_SETTING = "certificate (SEMANODE_TLS_CERT, SEMANODE_TLS_KEY)";

    /** The JDK reports a TLS alert only in its message. */
    private static final Pattern CERTIFICATE_ALERT =
            Pattern.compile("Received fatal alert: (\\w*certificate\\w*|unknown_ca|decrypt_error)");
    /** How gRPC and the operating systems report that the peer has closed the connection. */
    private static final Pattern CLOSED = Pattern.compile("(?i)network closed|connection (closed|reset)|broken pipe");
    /** Limits a chain of causes, which may have a cycle. */
    private static final int MAX_CAUSES = 16;

    private ConnectionErrors() {}

    /** Describes the failure of a connection that was never established. Only then can TLS settings be the cause. */
    public static String describeHandshake(Status status, Endpoint endpoint) {
        if (!wasClosedByPeer(status)) {
            return describe(status);
        }
        // A node closes the connection if the client starts with another protocol, and a reset can overtake an alert.
        String fix = endpoint.tls()
                ? "check that the node uses TLS, and whether it requires SEMANODE_TLS_CERT"
                : "if the node uses TLS, set ca (SEMANODE_TLS_CA)";
        return "the connection was closed during the handshake: " + fix;
    }

    public static String describe(Status status) {
        Throwable cause = status.getCause();
        return cause == null ? status.getCode() + ": " + status.getDescription() : describe(cause);
    }

    public static String describe(Throwable error) {
        String certificateError = certificateError(error);
        if (certificateError != null) {
            return certificateError;
        }
        if (find(error, UnknownHostException.class) != null) {
            return "cannot resolve the host name: " + CHECK_ENDPOINTS + " and DNS";
        }
        if (find(error, NotSslRecordException.class) != null) {
            return "the node does not use TLS: remove the TLS settings and https://, or enable TLS on the node";
        }
        List<Throwable> causes = causes(error);
        Throwable root = causes.getLast();
        String message =
                Objects.requireNonNullElse(root.getMessage(), root.getClass().getName());
        if (root instanceof ConnectException && message.contains("refused")) {
            return "connection refused: " + CHECK_ENDPOINTS + ", and that the node is running";
        }
        return message;
    }

    /** Reports whether either side has rejected the other's certificate. */
    public static boolean concernsCertificate(Status status) {
        Throwable cause = status.getCause();
        return cause != null && certificateError(cause) != null;
    }

    private static boolean wasClosedByPeer(Status status) {
        Throwable cause = status.getCause();
        if (cause == null) {
            return CLOSED.matcher(String.valueOf(status.getDescription())).find();
        }
        return find(cause, ClosedChannelException.class) != null
                || CLOSED.matcher(describe(cause)).find();
    }

    private static @Nullable String certificateError(Throwable error) {
        if (find(error, CertPathBuilderException.class) != null) {
            return "the node's certificate is from an unknown CA: set ca (SEMANODE_TLS_CA), or check the trust store";
        }
        Throwable rejection = find(error, CertificateException.class);
        if (rejection != null) {
            return "the node's certificate is rejected: " + rejection.getMessage();
        }
        Throwable tlsError = find(error, SSLException.class);
        Matcher alert = CERTIFICATE_ALERT.matcher(String.valueOf(tlsError));
        if (!alert.find()) {
            return null;
        }
        if (alert.group(1).equals("certificate_required")) {
            return "the node requires a client certificate from a CA that it trusts: set " + CERTIFICATE_SETTING;
        }
        return "the node rejects the client certificate (" + alert.group(1) + "): check " + CERTIFICATE_SETTING;
    }

    private static @Nullable Throwable find(Throwable error, Class<? extends Throwable> type) {
        return causes(error).stream().filter(type::isInstance).findFirst().orElse(null);
    }

    private static List<Throwable> causes(Throwable error) {
        return Stream.iterate(error, Objects::nonNull, Throwable::getCause)
                .limit(MAX_CAUSES)
                .toList();
    }
}
