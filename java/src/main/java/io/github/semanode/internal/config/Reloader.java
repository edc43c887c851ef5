package io.github.semanode.internal.config;

import io.github.semanode.internal.runtime.Log;
import java.util.List;
import java.util.function.Function;
import java.util.function.Supplier;

/** A value that is parsed from files, and again when their content changes. It is not safe for concurrent use. */
final class Reloader<T> implements Supplier<T> {
    interface Parser<T> {
        /** Throws if the content of the files, which the function returns, is invalid. */
        T parse(Function<CredentialFile, String> content);
    }

    private final List<CredentialFile> files;
    private final Parser<T> parser;

    private List<String> contents;
    private T value;
    private boolean warned;

    /** Reads the files, and throws if they are invalid. */
    Reloader(List<CredentialFile> files, Parser<T> parser) {
        this.files = files;
        this.parser = parser;
        this.contents = read(files);
        this.value = parse(contents);
    }

    /** Reads the files again. While they are unchanged or invalid, it returns the previous instance. */
    @Override
    public T get() {
        try {
            List<String> latest = read(files);
            if (!latest.equals(contents)) {
                value = parse(latest);
                contents = latest;
            }
            warned = false;
        } catch (RuntimeException e) {
            if (!warned) {
                warned = true;
                Log.warn("keeping the previous credentials: " + e.getMessage());
            }
        }
        return value;
    }

    private T parse(List<String> texts) {
        return parser.parse(file -> texts.get(files.indexOf(file)));
    }

    private static List<String> read(List<CredentialFile> files) {
        return files.stream().map(CredentialFile::read).toList();
    }
}
