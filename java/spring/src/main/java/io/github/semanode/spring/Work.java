package io.github.semanode.spring;

import org.jspecify.annotations.Nullable;

/** The rest of an intercepted call. */
@FunctionalInterface
interface Work {
    @Nullable
    Object call() throws Throwable;
}
