package io.github.semanode.internal.runtime;

import org.jspecify.annotations.Nullable;

/**
 * The context class loader of a caller, for the code that it passes to another thread. Libraries use that loader to
 * find the classes and resources of a Spring Boot jar or a WAR, which the system class loader cannot see.
 */
public final class ContextLoader {
    private final @Nullable ClassLoader loader;

    private ContextLoader(@Nullable ClassLoader loader) {
        this.loader = loader;
    }

    public static ContextLoader current() {
        return new ContextLoader(Thread.currentThread().getContextClassLoader());
    }

    /** Makes this the context class loader of a thread. */
    void assignTo(Thread thread) {
        try {
            thread.setContextClassLoader(loader);
        } catch (SecurityException ignored) {
            // Some of the JDK's own threads forbid the change. Their tasks must still run.
        }
    }

    /** Runs a task with this loader, and then restores that of the current thread. */
    public void run(Runnable task) {
        ContextLoader previous = current();
        assignTo(Thread.currentThread());
        try {
            task.run();
        } finally {
            previous.assignTo(Thread.currentThread());
        }
    }

    /**
     * Like {@link #run}, for a thread of the program. That thread keeps a loader that descends from this one, because
     * it finds more classes, and the program may rely on them.
     */
    public void runOnProgramThread(Runnable task) {
        if (isAncestorOf(current().loader)) {
            task.run();
        } else {
            run(task);
        }
    }

    @SuppressWarnings("ReferenceEquality") // loaders have no other equality
    private boolean isAncestorOf(@Nullable ClassLoader other) {
        ClassLoader ancestor = other;
        while (ancestor != null && ancestor != loader) {
            ancestor = ancestor.getParent();
        }
        return ancestor == loader;
    }
}
