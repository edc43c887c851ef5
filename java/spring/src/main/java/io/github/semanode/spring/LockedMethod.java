package io.github.semanode.spring;

import io.github.semanode.NamedLock;
import io.github.semanode.Sema;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.stream.BaseStream;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.core.KotlinDetector;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.Environment;
import org.springframework.scheduling.annotation.Async;

/** A method of a bean's class, with its parsed annotation. */
final class LockedMethod {
    private static final List<Class<?>> DEFERRED_RESULTS =
            List.of(Future.class, CompletionStage.class, Callable.class, BaseStream.class, Flow.Publisher.class);

    private final Method method;
    private final Class<?> beanClass;
    private final Locked annotation;
    private final List<NameTemplate> templates;
    private final Duration ttl;
    private final Duration waitLimit;
    private final Duration atMost;

    /** Throws an exception that names the fix if the annotation cannot work. */
    LockedMethod(Method method, Class<?> beanClass, Locked annotation, Environment environment) {
        this.method = method;
        this.beanClass = beanClass;
        this.annotation = annotation;
        requireInterceptable(method);
        requireFinishedResult();
        templates = Stream.of(annotation.value())
                .map(environment::resolveRequiredPlaceholders)
                .map(NameTemplate::new)
                .toList();
        if (templates.isEmpty()) {
            throw new IllegalArgumentException("it has no name: give the lock a name");
        }
        ttl = parseDuration(annotation.ttl(), environment);
        waitLimit = parseDuration(annotation.waitLimit(), environment);
        atMost = parseDuration(annotation.atMost(), environment);
    }

    Method method() {
        return method;
    }

    Class<?> beanClass() {
        return beanClass;
    }

    boolean fences() {
        return annotation.fence();
    }

    boolean isAsync() {
        return AnnotatedElementUtils.hasAnnotation(method, Async.class)
                || AnnotatedElementUtils.hasAnnotation(beanClass, Async.class);
    }

    Duration atMost() {
        return atMost;
    }

    /** Returns the first template as it is written. Unlike a name, it cannot create a new series in each call. */
    String label() {
        return annotation.value()[0];
    }

    /** Returns the text with which the first name of every call begins. */
    String constantStart() {
        return templates.getFirst().constantStart();
    }

    List<String> names(@Nullable Object[] arguments) {
        List<String> names = templates.stream()
                .flatMap(template -> template.evaluate(method, arguments).stream())
                .distinct()
                .toList();
        if (names.isEmpty()) {
            throw new IllegalArgumentException("cannot lock " + method + ", because its collection of keys is empty:"
                    + " skip the call if it has no work");
        }
        return names;
    }

    NamedLock lock(Sema sema, List<String> names) {
        String[] further = names.stream().skip(1).toArray(String[]::new);
        return sema.lock(names.getFirst())
                .ttl(ttl)
                .waitLimit(waitLimit)
                .atMost(atMost)
                .also(further);
    }

    private static Duration parseDuration(String text, Environment environment) {
        return DurationStyle.detectAndParse(environment.resolveRequiredPlaceholders(text));
    }

    private static void requireInterceptable(Method method) {
        int obstacles = method.getModifiers() & (Modifier.PRIVATE | Modifier.FINAL | Modifier.STATIC);
        if (obstacles != 0) {
            throw new IllegalArgumentException("Spring cannot intercept a " + Modifier.toString(obstacles)
                    + " method: remove that modifier, and call the method from another bean");
        }
    }

    private void requireFinishedResult() {
        Class<?> result = method.getReturnType();
        if (isAsync() && Future.class.isAssignableFrom(result)) {
            return; // the lock is taken on the executor's thread
        }
        boolean isDeferred = DEFERRED_RESULTS.stream().anyMatch(type -> type.isAssignableFrom(result))
                || ReactiveAdapterRegistry.getSharedInstance().getAdapter(result) != null
                || KotlinDetector.isSuspendingFunction(method);
        if (isDeferred) {
            throw new IllegalArgumentException("it returns work that can run after the release: return a finished"
                    + " result, add @Async, or use NamedLock.callAsync");
        }
    }
}
