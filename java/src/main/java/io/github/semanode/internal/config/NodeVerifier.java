package io.github.semanode.internal.config;

import io.github.semanode.internal.config.Certificates.Usage;
import java.io.IOException;
import java.net.Socket;
import java.security.GeneralSecurityException;
import java.security.cert.CertPathBuilder;
import java.security.cert.CertPathBuilderException;
import java.security.cert.CertStore;
import java.security.cert.CertificateException;
import java.security.cert.CollectionCertStoreParameters;
import java.security.cert.PKIXBuilderParameters;
import java.security.cert.TrustAnchor;
import java.security.cert.X509CertSelector;
import java.security.cert.X509Certificate;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.X509ExtendedTrustManager;

/**
 * Verifies a node's certificate against a CA file, by Go's rules. The JDK builds and validates the chain. It uses only
 * the name and the key of a trust anchor, so this class adds the anchor's dates and usages, and applies its name
 * constraints to the node's certificate.
 */
final class NodeVerifier extends X509ExtendedTrustManager {
    private static final String NAME_CONSTRAINTS = "2.5.29.30";
    /** The index of keyCertSign among the key usages. */
    private static final int CERTIFICATE_SIGNING = 5;

    private final List<X509Certificate> authorities;
    private final ServerName name;

    NodeVerifier(List<X509Certificate> authorities, ServerName name) {
        this.authorities = authorities;
        this.name = name;
    }

    /** Parses a CA file. It may contain expired certificates, but not only those. */
    static List<X509Certificate> authorities(CredentialFile file, String text) {
        List<X509Certificate> authorities = Pem.certificates(file, text);
        if (text.contains("PRIVATE KEY-----")) {
            throw file.invalid("contains a private key: it must contain only CA certificates");
        }
        for (X509Certificate authority : authorities) {
            if (authority.getBasicConstraints() < 0) {
                throw file.invalid("contains the certificate of " + authority.getSubjectX500Principal()
                        + ", which is not a CA: use the ca.pem that issued it");
            }
        }
        if (authorities.stream().noneMatch(Certificates::isCurrent)) {
            throw file.invalid("has no certificate that is valid now: renew the CA, or check the system clock");
        }
        return authorities;
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType) throws CertificateException {
        X509Certificate leaf = chain[0];
        Certificates.checkUsable(leaf, Usage.SERVER);
        List<X509Certificate> candidates = Arrays.stream(chain)
                .filter(certificate -> Certificates.isUsable(certificate, Usage.SERVER))
                .filter(certificate -> !certificate.getSigAlgName().startsWith("SHA1"))
                .toList();
        for (X509Certificate authority : authorities) {
            if (authority.equals(leaf) || hasChain(leaf, candidates, authority)) {
                name.check(leaf);
                return;
            }
        }
        throw new CertificateException("it has no valid chain to a trusted CA: check ca (SEMANODE_TLS_CA)");
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType, SSLEngine engine)
            throws CertificateException {
        checkServerTrusted(chain, authType);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType, Socket socket)
            throws CertificateException {
        checkServerTrusted(chain, authType);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType) throws CertificateException {
        throw new CertificateException("a client accepts no connections");
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType, SSLEngine engine)
            throws CertificateException {
        checkClientTrusted(chain, authType);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType, Socket socket)
            throws CertificateException {
        checkClientTrusted(chain, authType);
    }

    @Override
    public X509Certificate[] getAcceptedIssuers() {
        return new X509Certificate[0];
    }

    /** Reports whether the candidates contain the leaf and a valid chain from it to the authority. */
    private static boolean hasChain(X509Certificate leaf, List<X509Certificate> candidates, X509Certificate authority)
            throws CertificateException {
        if (!candidates.contains(leaf) || !mayIssueForServers(authority)) {
            return false;
        }
        try {
            X509CertSelector target = new X509CertSelector();
            target.setCertificate(leaf);
            byte[] nameConstraints = authority.getExtensionValue(NAME_CONSTRAINTS);
            if (nameConstraints != null) {
                target.setNameConstraints(Der.content(nameConstraints));
            }
            var parameters = new PKIXBuilderParameters(Set.of(new TrustAnchor(authority, null)), target);
            parameters.setMaxPathLength(Math.min(authority.getBasicConstraints(), candidates.size()));
            parameters.setRevocationEnabled(false);
            parameters.addCertStore(CertStore.getInstance("Collection", new CollectionCertStoreParameters(candidates)));
            CertPathBuilder.getInstance("PKIX").build(parameters);
            return true;
        } catch (CertPathBuilderException noChain) {
            return false;
        } catch (GeneralSecurityException | IOException e) {
            throw new CertificateException("it cannot be verified: " + e, e);
        }
    }

    private static boolean mayIssueForServers(X509Certificate authority) {
        boolean[] keyUsage = authority.getKeyUsage();
        boolean maySign = keyUsage == null || keyUsage[CERTIFICATE_SIGNING];
        return maySign
                && !authority.hasUnsupportedCriticalExtension()
                && Certificates.isUsable(authority, Usage.SERVER);
    }
}
