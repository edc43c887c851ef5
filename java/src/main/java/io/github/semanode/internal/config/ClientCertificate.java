package io.github.semanode.internal.config;

import java.io.IOException;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.List;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import org.jspecify.annotations.Nullable;

/** Loads the certificate with which the client authenticates, and its key. */
public final class ClientCertificate {
    private ClientCertificate() {}

    public static List<KeyManager> load(
            CredentialFile certFile, String certText, CredentialFile keyFile, String keyText) {
        List<X509Certificate> chain = Pem.certificates(certFile, certText);
        X509Certificate leaf = chain.getFirst();
        try {
            Certificates.checkUsable(leaf, Certificates.Usage.CLIENT);
        } catch (CertificateException e) {
            throw certFile.invalid("has an unusable certificate: " + e.getMessage());
        }
        String algorithm = signatureAlgorithm(certFile, leaf.getPublicKey());
        PrivateKey key = matchingKey(Pem.key(keyFile, keyText), leaf.getPublicKey(), algorithm);
        if (key == null) {
            throw keyFile.invalid("does not match " + certFile + ": use the key that was created with the certificate");
        }
        try {
            return keyManagers(key, chain);
        } catch (GeneralSecurityException | IOException e) {
            throw certFile.invalid("cannot be used by this JVM: " + e);
        }
    }

    private static String signatureAlgorithm(CredentialFile certFile, PublicKey key) {
        return switch (key.getAlgorithm()) {
            case "EC" -> "SHA256withECDSA";
            case "RSA" -> "SHA256withRSA";
            case "EdDSA", "Ed25519" -> "Ed25519";
            default ->
                throw certFile.invalid("has a key of type " + key.getAlgorithm() + ": use ECDSA, RSA or Ed25519");
        };
    }

    /** Returns the key if the public key verifies its signatures, and otherwise null. */
    private static @Nullable PrivateKey matchingKey(Pem.Key pem, PublicKey publicKey, String signatureAlgorithm) {
        try {
            KeyFactory factory = KeyFactory.getInstance(publicKey.getAlgorithm());
            PrivateKey key = factory.generatePrivate(new PKCS8EncodedKeySpec(toPkcs8(pem, publicKey)));
            Signature signer = Signature.getInstance(signatureAlgorithm);
            signer.initSign(key);
            signer.update(publicKey.getEncoded());
            Signature verifier = Signature.getInstance(signatureAlgorithm);
            verifier.initVerify(publicKey);
            verifier.update(publicKey.getEncoded());
            return verifier.verify(signer.sign()) ? key : null;
        } catch (GeneralSecurityException anotherKindOfKey) {
            return null;
        }
    }

    /** The JDK reads only PKCS #8, which is a version, the key's algorithm, and the key in SEC 1 or PKCS #1. */
    private static byte[] toPkcs8(Pem.Key key, PublicKey publicKey) {
        if (key.type.equals("PRIVATE KEY")) {
            return key.encoded;
        }
        byte[] version = Der.element(Der.INTEGER, new byte[] {0});
        byte[] publicKeyFields = Der.content(publicKey.getEncoded());
        byte[] algorithm = Der.element(Der.SEQUENCE, Der.content(publicKeyFields));
        return Der.element(Der.SEQUENCE, version, algorithm, Der.element(Der.OCTET_STRING, key.encoded));
    }

    private static List<KeyManager> keyManagers(PrivateKey key, List<X509Certificate> chain)
            throws GeneralSecurityException, IOException {
        char[] noPassword = {};
        KeyStore store = KeyStore.getInstance("JKS"); // it stays in memory, so the slow encryption of PKCS12 is useless
        store.load(null, null);
        store.setKeyEntry("client", key, noPassword, chain.toArray(X509Certificate[]::new));
        KeyManagerFactory factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        factory.init(store, noPassword);
        return List.of(factory.getKeyManagers());
    }
}
