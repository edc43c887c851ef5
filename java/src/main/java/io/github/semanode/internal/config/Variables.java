package io.github.semanode.internal.config;

import io.github.semanode.InvalidRequestException;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.Objects;
import java.util.function.Function;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/** Reads environment variables as the semanode command does. An empty variable counts as unset. */
public record Variables(Function<String, @Nullable String> environment) {
    static final Variables NONE = new Variables(name -> null);

    private static final Pattern OUTER_QUOTES = Pattern.compile("^[\"']+|[\"']+$");

    /** Removes the spaces and quotes that remain when no shell reads a value, as with "docker run --env-file". */
    static String unquote(String value) {
        return OUTER_QUOTES.matcher(value.strip()).replaceAll("").strip();
    }

    @Nullable
    String text(String name) {
        String value = unquote(Objects.requireNonNullElse(environment.apply(name), ""));
        return value.isEmpty() ? null : value;
    }

    @Nullable
    Path path(String name) {
        String value = text(name);
        if (value == null) {
            return null;
        }
        try {
            boolean startsAtHome = value.startsWith("~/") || value.startsWith("~\\");
            if (startsAtHome && !Files.exists(Path.of(value))) {
                return Path.of(home(), value.substring(2));
            }
            return Path.of(value);
        } catch (InvalidPathException e) {
            throw new InvalidRequestException(name + " is not the path of a file: " + e.getReason());
        }
    }

    private String home() {
        return Objects.requireNonNullElse(text("HOME"), System.getProperty("user.home", "~"));
    }
}
