package io.github.semanode.internal.config;

import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.time.Instant;
import java.util.List;
import java.util.Locale;

/** The checks that Go applies to every certificate of a chain, including its trust anchor. */
final class Certificates {
    /** An extended key usage. */
    enum Usage {
        SERVER("1.3.6.1.5.5.7.3.1"),
        CLIENT("1.3.6.1.5.5.7.3.2"),
        ANY("2.5.29.37.0");

        private final String oid;

        Usage(String oid) {
            this.oid = oid;
        }
    }

    private Certificates() {}

    static void checkUsable(X509Certificate certificate, Usage usage) throws CertificateException {
        checkCurrent(certificate);
        List<String> usages = certificate.getExtendedKeyUsage();
        boolean isAllowed = usages == null || usages.contains(usage.oid) || usages.contains(Usage.ANY.oid);
        if (!isAllowed) {
            String role = usage.name().toLowerCase(Locale.ROOT);
            throw new CertificateException("it is not valid for " + role + " authentication");
        }
    }

    static boolean isUsable(X509Certificate certificate, Usage usage) {
        try {
            checkUsable(certificate, usage);
            return true;
        } catch (CertificateException e) {
            return false;
        }
    }

    static boolean isCurrent(X509Certificate certificate) {
        try {
            checkCurrent(certificate);
            return true;
        } catch (CertificateException e) {
            return false;
        }
    }

    private static void checkCurrent(X509Certificate certificate) throws CertificateException {
        Instant now = Instant.now();
        Instant start = certificate.getNotBefore().toInstant();
        if (now.isBefore(start)) {
            throw new CertificateException("it is not valid before " + start + ": check the system clock");
        }
        Instant end = certificate.getNotAfter().toInstant();
        if (now.isAfter(end)) {
            throw new CertificateException("it expired at " + end + ": renew it");
        }
    }
}
