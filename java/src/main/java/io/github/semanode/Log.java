package io.github.semanode;

/** The client's only logger. The program decides where its records go, and by default they go to standard error. */
final class Log {
    private static final System.Logger LOGGER = System.getLogger("io.github.semanode");

    private Log() {}

    static void warn(String message) {
        LOGGER.log(System.Logger.Level.WARNING, message);
    }

    static void warn(String message, Throwable cause) {
        LOGGER.log(System.Logger.Level.WARNING, message, cause);
    }

    static void error(String message, Throwable cause) {
        LOGGER.log(System.Logger.Level.ERROR, message, cause);
    }
}
