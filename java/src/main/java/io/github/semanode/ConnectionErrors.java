package io.github.semanode;

import io.grpc.Status;

/** Describes why a connection has failed, for the user who has to fix it. */
final class ConnectionErrors {
    private ConnectionErrors() {}

    static String describe(Status status, Endpoint endpoint) {
        Throwable cause = status.getCause();
        String text = cause == null ? status.getCode() + ": " + status.getDescription() : describe(cause);
        return endpoint.tls() ? text : text + " (if the node uses TLS, set SEMANODE_TLS_CA)";
    }

    static String describe(Throwable error) {
        return error.toString();
    }

    /** Reports whether either side has rejected the other's certificate. */
    static boolean concernsCertificate(Status status) {
        return String.valueOf(status.getCause()).contains("ertificate");
    }
}
