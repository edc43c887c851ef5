package io.github.semanode.internal.config;

import io.github.semanode.InvalidRequestException;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.cert.X509Certificate;
import java.util.List;
import java.util.Objects;
import java.util.function.Supplier;
import java.util.stream.Stream;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.TrustManager;
import org.jspecify.annotations.Nullable;

/** One version of a client's TLS settings. */
public interface Tls {
    /** Where the settings come from: the program's context, or else any of the files. */
    record Sources(
            @Nullable SSLContext context,
            @Nullable Path ca,
            @Nullable Path cert,
            @Nullable Path key) {
        boolean hasFiles() {
            return ca != null || cert != null;
        }

        boolean enablesTls() {
            return context != null || hasFiles();
        }
    }

    /** Returns the context for one connection to a node that must have the given name. */
    SSLContext context(ServerName name) throws SSLException;

    /** Validates the sources. The supplier returns a new instance whenever their files have changed. */
    static Supplier<Tls> load(Sources sources) {
        SSLContext context = sources.context();
        if (context != null) {
            checkInitialized(context);
            Tls fixed = name -> context;
            return () -> fixed;
        }
        CredentialFile ca = sources.ca() == null ? null : CredentialFile.of("CA", sources.ca());
        CredentialFile cert = sources.cert() == null ? null : CredentialFile.of("certificate", sources.cert());
        CredentialFile key = sources.key() == null ? null : CredentialFile.secret("key", sources.key());
        List<CredentialFile> files =
                Stream.of(ca, cert, key).filter(Objects::nonNull).toList();
        return new Reloader<>(files, read -> {
            List<X509Certificate> authorities = ca == null ? List.of() : NodeVerifier.authorities(ca, read.apply(ca));
            List<KeyManager> keys = cert == null || key == null
                    ? List.of()
                    : ClientCertificate.load(cert, read.apply(cert), key, read.apply(key));
            return name -> newContext(keys, authorities, name);
        });
    }

    /** A new context has no session to resume, so every connection verifies the certificates. */
    private static SSLContext newContext(List<KeyManager> keys, List<X509Certificate> authorities, ServerName name)
            throws SSLException {
        // Null selects the trust store of the JVM.
        TrustManager[] trust = authorities.isEmpty() ? null : new TrustManager[] {new NodeVerifier(authorities, name)};
        try {
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(keys.toArray(KeyManager[]::new), trust, null);
            return context;
        } catch (GeneralSecurityException e) {
            throw new SSLException("cannot create a TLS context: " + e.getMessage(), e);
        }
    }

    private static void checkInitialized(SSLContext context) {
        try {
            context.createSSLEngine();
        } catch (IllegalStateException e) {
            throw new InvalidRequestException("sslContext is not initialized: call its init method first");
        }
    }
}
