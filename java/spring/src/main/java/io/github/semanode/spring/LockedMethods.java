package io.github.semanode.spring;

import io.github.semanode.Sema;
import java.lang.reflect.Method;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.MethodClassKey;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;
import org.springframework.util.function.SingletonSupplier;

/** Finds the application's locked methods, and stops its start if one of them cannot work. */
final class LockedMethods implements BeanPostProcessor, SmartInitializingSingleton {
    private static final boolean HAS_JDBC = ClassUtils.isPresent(
            "org.springframework.jdbc.datasource.DataSourceTransactionManager", LockedMethods.class.getClassLoader());

    private final Map<MethodClassKey, LockedMethod> methods = new ConcurrentHashMap<>();
    private final Map<LockedMethod, MethodFence> fences = new ConcurrentHashMap<>();
    private final Map<Class<?>, Boolean> hasLockedMethods = new ConcurrentHashMap<>();
    private final ConfigurableListableBeanFactory beans;
    private final Environment environment;
    /** It is looked up late, because a post-processor is created before the other beans. */
    private final Supplier<Sema> sema;

    LockedMethods(ConfigurableListableBeanFactory beans, Environment environment) {
        this.beans = beans;
        this.environment = environment;
        this.sema = SingletonSupplier.of(() -> beans.getBean(Sema.class));
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (scan(bean.getClass())) {
            for (String client : beans.getBeanNamesForType(Sema.class, false, false)) {
                beans.registerDependentBean(client, name); // so that Spring closes the client after this bean
            }
        }
        return bean;
    }

    /** Also covers the beans that do not exist yet, such as lazy ones. */
    @Override
    public void afterSingletonsInstantiated() {
        for (String name : beans.getBeanNamesForType(Object.class, true, false)) {
            Class<?> type = beans.getType(name, false);
            if (type != null) {
                scan(type);
            }
        }
        methods.values().forEach(this::validate);
    }

    Sema sema() {
        return sema.get();
    }

    /** Returns the description of a method that has the annotation. */
    LockedMethod get(Method called, Class<?> targetClass) {
        Class<?> beanClass = ClassUtils.getUserClass(targetClass);
        return methods.computeIfAbsent(new MethodClassKey(called, beanClass), _ -> parse(called, beanClass));
    }

    /** Returns the fence of a method that needs one. */
    MethodFence fenceOf(LockedMethod method) {
        MethodFence known = fences.get(method);
        if (known != null) {
            return known;
        }
        MethodFence fence = explainFailure(method.method(), () -> createFence(method)); // it can create beans
        fences.put(method, fence);
        return fence;
    }

    /** Returns a name that is likely to match the application's access rules. */
    Optional<String> findConstantName() {
        return methods.values().stream()
                .map(LockedMethod::constantStart)
                .filter(start -> !start.isEmpty())
                .min(Comparator.naturalOrder());
    }

    /** Parses the locked methods of a class, and reports whether it has any. */
    private boolean scan(Class<?> type) {
        return hasLockedMethods.computeIfAbsent(ClassUtils.getUserClass(type), beanClass -> {
            if (!AnnotationUtils.isCandidateClass(beanClass, Locked.class)) {
                return false;
            }
            var annotated = MethodIntrospector.selectMethods(beanClass, LockedMethods::isLocked);
            annotated.forEach(method -> get(method, beanClass));
            return !annotated.isEmpty();
        });
    }

    private LockedMethod parse(Method called, Class<?> beanClass) {
        Method method = AopUtils.getMostSpecificMethod(called, beanClass);
        Locked annotation = AnnotatedElementUtils.findMergedAnnotation(method, Locked.class);
        if (annotation == null) {
            throw new IllegalStateException(method + " has no @Locked");
        }
        return explainFailure(method, () -> new LockedMethod(method, beanClass, annotation, environment));
    }

    private void validate(LockedMethod method) {
        Sema client = sema();
        explainFailure(method.method(), () -> method.lock(client, List.of("name"))); // the client checks the durations
        if (method.fences()) {
            fenceOf(method);
        }
    }

    private MethodFence createFence(LockedMethod method) {
        if (!HAS_JDBC) {
            throw new IllegalStateException("the application has no SQL database to fence: set fence = false");
        }
        return new MethodFence(beans, method);
    }

    private static boolean isLocked(Method method) {
        return AnnotatedElementUtils.hasAnnotation(method, Locked.class);
    }

    private static <T> T explainFailure(Method method, Supplier<T> step) {
        try {
            return step.get();
        } catch (RuntimeException e) {
            throw new IllegalStateException("cannot use @Locked on " + method + ": " + e.getMessage(), e);
        }
    }
}
