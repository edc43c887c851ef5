package io.github.semanode.spring;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The starter's properties. A setting of the client that is absent comes from its {@code SEMANODE_} variable. {@link
 * Locked} reads the three durations through placeholders.
 *
 * @param endpoints Addresses of the nodes, as HOST, HOST:PORT or https://HOST:PORT.
 * @param ca PEM file of the CAs that sign the nodes' certificates. It enables TLS.
 * @param certificate PEM file of the client certificate. It enables TLS.
 * @param key PEM file of the certificate's key. The default is the certificate's file.
 * @param serverName Name to verify in the nodes' certificates, instead of each endpoint's host.
 * @param tokenFile File that contains the access token. The client reads it again when it changes.
 * @param healthLock Name that the health indicator reads. The default is the constant start of a locked method's name.
 * @param unfencedDataSources Names of the DataSource beans whose data no lock protects. They are left unchanged.
 * @param ttl How long other clients must wait for the lock of a method if this process dies.
 * @param waitLimit How long a locked method waits for its lock.
 * @param atMost Maximum hold time of a locked method.
 */
@ConfigurationProperties("sema")
record SemaProperties(
        @Nullable List<String> endpoints,
        @Nullable Path ca,
        @Nullable Path certificate,
        @Nullable Path key,
        @Nullable String serverName,
        @Nullable Path tokenFile,
        @Nullable String healthLock,
        @Nullable List<String> unfencedDataSources,
        @DefaultValue(TTL) Duration ttl,
        @DefaultValue(WAIT_LIMIT) Duration waitLimit,
        @DefaultValue(AT_MOST) Duration atMost) {
    static final String TTL = "30s";
    static final String WAIT_LIMIT = "5s";
    static final String AT_MOST = "1m";

    SemaProperties {
        if (key != null && certificate == null) {
            throw new IllegalArgumentException("sema.key has no effect without a certificate: set sema.certificate");
        }
    }
}
