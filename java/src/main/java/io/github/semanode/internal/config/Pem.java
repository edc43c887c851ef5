package io.github.semanode.internal.config;

import java.io.ByteArrayInputStream;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Decodes PEM files. */
public final class Pem {
    private static final Pattern BLOCK =
            Pattern.compile("-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \\1-----", Pattern.DOTALL);
    private static final Pattern START_OF_BLOCK = Pattern.compile("^-", Pattern.MULTILINE);

    /** A private key, whose type is that of its block. */
    static final class Key {
        final String type;
        final byte[] encoded;

        Key(String type, byte[] encoded) {
            this.type = type;
            this.encoded = encoded;
        }
    }

    private Pem() {}

    /** Returns the certificates of a file, of which there must be at least one. It skips other blocks. */
    public static List<X509Certificate> certificates(CredentialFile file, String text) {
        List<X509Certificate> certificates = new ArrayList<>();
        Matcher block = BLOCK.matcher(text);
        int end = 0;
        while (block.find()) {
            end = block.end();
            if (block.group(1).equals("CERTIFICATE")) {
                certificates.add(certificate(file, decode(file, block.group(2))));
            }
        }
        if (certificates.isEmpty() && !text.contains("-----BEGIN CERTIFICATE")) {
            throw file.invalid("contains no PEM certificate: convert other formats with openssl, or use sslContext");
        }
        if (certificates.isEmpty()
                || START_OF_BLOCK.matcher(text.substring(end)).find()) {
            throw file.invalid("ends in the middle of a PEM block: replace it with an atomic rename");
        }
        return List.copyOf(certificates);
    }

    /** Returns the first private key of a file. */
    static Key key(CredentialFile file, String text) {
        Matcher block = BLOCK.matcher(text);
        while (block.find()) {
            String type = block.group(1);
            if (type.equals("ENCRYPTED PRIVATE KEY") || block.group(2).contains("4,ENCRYPTED")) {
                throw file.invalid("is encrypted: decrypt it with \"openssl pkey\", or use sslContext");
            }
            if (type.endsWith("PRIVATE KEY")) {
                return new Key(type, decode(file, block.group(2)));
            }
        }
        throw file.invalid("contains no complete PEM private key: check certificate (SEMANODE_TLS_KEY)");
    }

    private static byte[] decode(CredentialFile file, String base64) {
        try {
            return Base64.getDecoder().decode(base64.replaceAll("\\s", ""));
        } catch (IllegalArgumentException e) {
            throw file.invalid("contains a PEM block that is not valid Base64");
        }
    }

    private static X509Certificate certificate(CredentialFile file, byte[] encoded) {
        try {
            CertificateFactory factory = CertificateFactory.getInstance("X.509");
            return (X509Certificate) factory.generateCertificate(new ByteArrayInputStream(encoded));
        } catch (CertificateException e) {
            throw file.invalid("contains an invalid certificate: " + e.getMessage());
        }
    }
}
