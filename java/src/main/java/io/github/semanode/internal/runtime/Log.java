package io.github.semanode.internal.runtime;

import java.util.logging.Logger;
import org.jspecify.annotations.Nullable;

/** The client's only logger. The program decides where its records go, and by default they go to standard error. */
public final class Log {
    private static final String NAME = "io.github.semanode";
    private static final System.Logger LOGGER = System.getLogger(NAME);

    private Log() {}

    public static void warn(String message) {
        log(System.Logger.Level.WARNING, message, null);
    }

    public static void warn(String message, Throwable cause) {
        log(System.Logger.Level.WARNING, message, cause);
    }

    public static void error(String message, Throwable cause) {
        log(System.Logger.Level.ERROR, message, cause);
    }

    private static void log(System.Logger.Level level, String message, @Nullable Throwable cause) {
        LOGGER.log(level, message, cause);
        if (hasLoggingShutDown()) {
            System.err.println(level + " " + NAME + ": " + message);
            if (cause != null) {
                cause.printStackTrace();
            }
        }
    }

    /**
     * Reports whether records are dropped because java.util.logging has removed its handlers. It does that in a
     * shutdown hook of its own, while the program's hook is still waiting for the cleanup of its work.
     */
    private static boolean hasLoggingShutDown() {
        boolean usesJavaLogging =
                "java.logging".equals(LOGGER.getClass().getModule().getName());
        return usesJavaLogging && isJvmExiting() && !hasHandler();
    }

    private static boolean isJvmExiting() {
        try {
            Runtime.getRuntime().removeShutdownHook(Thread.currentThread()); // not a hook, unless the JVM is exiting
            return false;
        } catch (IllegalStateException e) {
            return true;
        }
    }

    private static boolean hasHandler() {
        for (Logger logger = Logger.getLogger(NAME); logger != null; logger = logger.getParent()) {
            if (logger.getHandlers().length > 0) {
                return true;
            }
        }
        return false;
    }
}
