package io.github.semanode;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/** A directory with a CA, in which semanode and openssl create certificates and tokens. */
public record Pki(Path dir) {
    /** Creates ca.pem and ca-key.pem. */
    static Pki create(Path dir) throws Exception {
        Pki pki = new Pki(dir);
        pki.cert("ca");
        return pki;
    }

    Path file(String name) {
        return dir.resolve(name);
    }

    public Path certificate(String name) {
        return file(name + ".pem");
    }

    Path key(String name) {
        return file(name + "-key.pem");
    }

    /** Runs "semanode cert" with arguments that are separated by spaces. */
    void cert(String arguments) throws Exception {
        run(LocalCluster.SEMANODE, "cert " + arguments);
    }

    /** Creates NAME.token, and returns the token. */
    String token(String name) throws Exception {
        run(LocalCluster.SEMANODE, "token new " + name + " --out " + name + ".token");
        return Files.readString(file(name + ".token")).strip();
    }

    public void openssl(String arguments) throws Exception {
        run("openssl", arguments);
    }

    /** Issues NAME.pem for the existing key NAME-key.pem, with further options of "openssl req". */
    public void issue(String name, String issuer, String options) throws Exception {
        openssl(
                "req -x509 -config /dev/null -subj /CN=%1$s -key %1$s-key.pem -out %1$s.pem -CA %2$s.pem -CAkey %2$s-key.pem %3$s"
                        .formatted(name, issuer, options));
    }

    /** Returns the flags of a node that uses the certificate from "semanode cert node n1" and verifies its clients. */
    String[] nodeFlags(String... more) {
        List<String> flags = new ArrayList<>(List.of(more));
        flags.add("--tls-cert=" + certificate("n1"));
        flags.add("--tls-key=" + key("n1"));
        flags.add("--tls-client-ca=" + certificate("ca"));
        return flags.toArray(String[]::new);
    }

    private void run(String program, String arguments) throws IOException, InterruptedException {
        List<String> command =
                new ArrayList<>(List.of("sh", "-c", "cd \"$0\" && exec \"$@\"", dir.toString(), program));
        command.addAll(List.of(arguments.split(" ")));
        LocalCluster.run(command);
    }
}
