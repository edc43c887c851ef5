package io.github.semanode.internal.config;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.github.semanode.InvalidRequestException;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.AccessDeniedException;
import java.nio.file.FileSystemException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.regex.Pattern;

/** A file with a token, a key or certificates. Its {@link #toString} is for messages. */
public final class CredentialFile {
    private static final int MAX_BYTES = 1 << 20;
    /** The content is ASCII, so removing these bytes decodes UTF-8 and UTF-16, with or without a byte order mark. */
    private static final Pattern NOT_ASCII = Pattern.compile("[^\\t-~]");

    private final Path path;
    private final String description;

    private CredentialFile(String kind, Path path, String description) {
        Secrets.reject("the path of the " + kind + " file", path.toString());
        this.path = path;
        this.description = description;
    }

    public static CredentialFile of(String kind, Path path) {
        return new CredentialFile(kind, path, "the " + kind + " file " + path);
    }

    /** Returns a file whose path no message shows, because users sometimes pass the secret itself as the path. */
    public static CredentialFile secret(String kind, Path path) {
        return new CredentialFile(kind, path, "the " + kind + " file");
    }

    public String read() {
        try (InputStream input = Files.newInputStream(path)) {
            byte[] content = input.readNBytes(MAX_BYTES + 1);
            if (content.length > MAX_BYTES) {
                throw invalid("is larger than 1 MiB: check its path");
            }
            return NOT_ASCII.matcher(new String(content, ISO_8859_1)).replaceAll("");
        } catch (IOException e) {
            throw new InvalidRequestException("cannot read " + this + ": " + reasonWithoutPath(e));
        }
    }

    InvalidRequestException invalid(String predicate) {
        return new InvalidRequestException(this + " " + predicate);
    }

    @Override
    public String toString() {
        return description;
    }

    private static String reasonWithoutPath(IOException error) {
        if (error instanceof NoSuchFileException) {
            return "no such file";
        }
        if (error instanceof AccessDeniedException) {
            return "permission denied";
        }
        return String.valueOf(error instanceof FileSystemException e ? e.getReason() : error.getMessage());
    }
}
