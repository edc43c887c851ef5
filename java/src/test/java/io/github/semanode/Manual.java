package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.tools.ToolProvider;

/**
 * The Java examples of the manual, compiled in a package of their own, so that they can use only the public API.
 *
 * <p>They run in the tests' JVM, whose output and environment they cannot have to themselves. Their source therefore
 * has {@link #OUT} instead of System.out, and {@link #builder} instead of Sema.builder. This class is public for that
 * reason.
 */
public final class Manual implements AutoCloseable {
    /**
     * One code block. If it does not declare a class, it is wrapped in one, and statements become its method "run".
     *
     * @param name the name of its class
     */
    record Example(String name, String code) {
        /** Returns the lines that its comments specify as output. */
        List<String> prints() {
            return PRINTS.matcher(code).results().map(match -> match.group(1)).toList();
        }

        boolean isStatements() {
            return !CLASS.matcher(code).find() && !code.startsWith("static ");
        }
    }

    /** The examples of redis.md use the gateway instead of this client, and are tested with it. */
    private static final List<String> PAGES = List.of(
            "docs/clients/java.md", "docs/clients/java-features.md", "docs/guides/spring.md", "docs/guides/fencing.md");

    private static final Pattern BLOCK = Pattern.compile("(?ms)^```java\n(.*?)^```");
    private static final Pattern CLASS = Pattern.compile("(?m)^(?:public )?class (\\w+)");
    private static final Pattern PRINTS = Pattern.compile("// prints: (.*)");

    private static final String IMPORTS = """
            import io.github.semanode.*;
            import java.sql.*;
            import java.time.*;
            import java.util.List;
            import java.util.concurrent.*;
            import java.util.concurrent.locks.*;
            import java.util.function.*;
            import javax.sql.*;
            import net.javacrumbs.shedlock.core.*;
            import net.javacrumbs.shedlock.spring.annotation.*;
            import org.springframework.context.annotation.*;
            import org.springframework.context.event.*;
            import org.springframework.integration.leader.event.*;
            import org.springframework.integration.support.leader.*;
            import org.springframework.integration.support.locks.*;
            import org.springframework.scheduling.annotation.*;
            import reactor.core.publisher.*;
            """;

    private static final ByteArrayOutputStream PRINTED = new ByteArrayOutputStream();

    /** The examples' standard output. */
    public static final PrintStream OUT = new PrintStream(PRINTED, true, UTF_8);

    private final List<Example> examples = new ArrayList<>();
    private final URLClassLoader loader;

    /** Compiles all examples into the directory. */
    Manual(Path dir) throws IOException {
        for (String page : PAGES) {
            for (MatchResult block : BLOCK.matcher(read(page)).results().toList()) {
                if (block.group(1).contains("mockStatic")) {
                    continue; // consumers/mockito/check runs it, because Mockito rewrites classes for the whole JVM
                }
                if (block.group(1).contains("@Locked")) {
                    continue; // consumers/spring/check runs it, because it needs the starter
                }
                Matcher declared = CLASS.matcher(block.group(1));
                String name = declared.find() ? declared.group(1) : "Example" + (examples.size() + 1);
                examples.add(new Example(name, block.group(1)));
            }
        }
        examples.add(new Example("SlowWork", read("examples/fencing/SlowWork.java")));
        compile(dir);
        loader = new URLClassLoader(new URL[] {dir.toUri().toURL()}, Manual.class.getClassLoader());
    }

    /** Returns a builder for the shared node. */
    public static Sema.Builder builder() {
        return LocalCluster.shared().builder();
    }

    static String read(String page) throws IOException {
        return Files.readString(Path.of("..", page)).replace("\r\n", "\n");
    }

    /** Returns the lines that the examples have printed, with the manual's token in the place of each real one. */
    static List<String> output() {
        return PRINTED.toString(UTF_8)
                .replaceAll("token \\d+", "token 1799156798482913")
                .lines()
                .toList();
    }

    static void clearOutput() {
        PRINTED.reset();
    }

    List<Example> examples() {
        return List.copyOf(examples);
    }

    /** Returns the first example that contains the text. */
    Example find(String text) {
        return examples.stream()
                .filter(example -> example.code().contains(text))
                .findFirst()
                .orElseThrow(() -> new AssertionError("no example contains " + text));
    }

    Class<?> load(Example example) throws ClassNotFoundException {
        return loader.loadClass("manual." + example.name());
    }

    ClassLoader loader() {
        return loader;
    }

    @Override
    public void close() throws IOException {
        loader.close();
    }

    private void compile(Path dir) throws IOException {
        List<String> arguments = new ArrayList<>(List.of("-proc:none", "-Xlint:deprecation,unchecked", "-Werror"));
        arguments.addAll(List.of("-cp", System.getProperty("java.class.path"), "-d", dir.toString()));
        for (Example example : examples) {
            Path file = Files.writeString(dir.resolve(example.name() + ".java"), source(example));
            arguments.add(file.toString());
        }
        ByteArrayOutputStream errors = new ByteArrayOutputStream();
        if (ToolProvider.getSystemJavaCompiler().run(null, errors, errors, arguments.toArray(String[]::new)) != 0) {
            throw new AssertionError("the manual's examples do not compile:\n" + errors.toString(UTF_8));
        }
    }

    private static String source(Example example) {
        String code = example.code()
                .replace("0 0 * * * *", "-") // the full hour must not start the job during a test
                .replace("System.out", "io.github.semanode.Manual.OUT")
                .replace("Sema.builder()", "io.github.semanode.Manual.builder()");
        if (example.isStatements()) {
            code = "static void run(Sema sema) throws Exception {\n" + code + "}\n";
        }
        if (!CLASS.matcher(code).find()) {
            code = "class " + example.name() + " {\n" + code + "}\n";
        }
        return "package manual;\n" + (code.startsWith("import ") ? "" : IMPORTS) + code;
    }
}
