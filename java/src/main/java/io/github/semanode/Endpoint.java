package io.github.semanode;

/** The address of a node or of a load balancer. */
record Endpoint(String host, int port, boolean tls) {
    /** Returns HOST:PORT, as nodes report their leader. */
    String address() {
        return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
    }
}
