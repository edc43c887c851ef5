package io.github.semanode.internal.config;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.semanode.Pki;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.List;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Chains that the conformance suite lacks. A row has the result, then the options of the three certificates. */
class NodeVerifierTest {
    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
            true  | CA:true,pathlen:1 | CA:true | -sha256
            true  | CA:true | CA:true | -addext keyUsage=keyAgreement
            true  | CA:true -addext nameConstraints=permitted;DNS:.sema | CA:true | -sha256
            true  | CA:true | CA:true -addext nameConstraints=permitted;DNS:.sema | -sha256
            false | CA:true -addext nameConstraints=excluded;DNS:.sema | CA:true | -sha256
            false | CA:true | CA:true -addext nameConstraints=excluded;DNS:.sema | -sha256
            false | CA:true,pathlen:0 | CA:true | -sha256
            false | CA:true -addext keyUsage=digitalSignature | CA:true | -sha256
            false | CA:true -addext 1.2.3.4=critical,ASN1:NULL | CA:true | -sha256
            false | CA:true | CA:false | -sha256
            false | CA:true | CA:true -addext extendedKeyUsage=clientAuth | -sha256
            false | CA:true | CA:true -sha1 | -sha256
            false | CA:true | CA:true | -sha1
            """)
    void agreesWithGo(boolean accepted, String anchor, String intermediate, String leaf, @TempDir Path dir)
            throws Exception {
        Pki pki = new Pki(dir);
        for (String name : List.of("anchor", "intermediate", "leaf")) {
            pki.openssl("ecparam -name prime256v1 -genkey -out " + name + "-key.pem");
        }
        pki.openssl("req -x509 -config /dev/null -subj /CN=anchor -key anchor-key.pem -out anchor.pem"
                + " -addext basicConstraints=" + anchor);
        pki.issue("intermediate", "anchor", "-addext basicConstraints=" + intermediate);
        pki.issue("leaf", "intermediate", "-addext subjectAltName=DNS:node.sema " + leaf);

        NodeVerifier verifier = new NodeVerifier(List.of(read(pki, "anchor")), new ServerName("node.sema"));
        assertThat(accepts(verifier, read(pki, "leaf"), read(pki, "intermediate")))
                .isEqualTo(accepted);
    }

    private static boolean accepts(NodeVerifier verifier, X509Certificate... chain) {
        try {
            verifier.checkServerTrusted(chain, "UNKNOWN");
            return true;
        } catch (CertificateException e) {
            return false;
        }
    }

    private static X509Certificate read(Pki pki, String name) throws Exception {
        Path path = pki.certificate(name);
        return Pem.certificates(CredentialFile.of(name, path), Files.readString(path))
                .get(0);
    }
}
