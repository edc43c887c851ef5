package io.github.semanode.spring;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import org.jspecify.annotations.Nullable;
import org.springframework.util.ClassUtils;

/**
 * The handler of a proxy for a JDBC object. The proxy has the object's public interfaces, including those of the
 * driver, and {@code unwrap} finds the handler behind other wrappers.
 */
abstract class JdbcProxy implements InvocationHandler {
    private static final ClassLoader LOADER = JdbcProxy.class.getClassLoader();
    private static final Object[] NO_ARGUMENTS = {};

    private static final ClassValue<Class<?>[]> INTERFACES = new ClassValue<>() {
        @Override
        protected Class<?>[] computeValue(Class<?> type) {
            return ClassUtils.getAllInterfacesForClassAsSet(type, LOADER).stream()
                    .filter(candidate -> Modifier.isPublic(candidate.getModifiers()) && !candidate.isSealed())
                    .toArray(Class<?>[]::new);
        }
    };

    private final Object target;
    private final Object proxy;

    JdbcProxy(Object target) {
        this.target = target;
        this.proxy = Proxy.newProxyInstance(LOADER, INTERFACES.get(target.getClass()), this);
    }

    /** Returns the object behind a proxy, and any other value unchanged. */
    static @Nullable Object targetOf(@Nullable Object value) {
        boolean isProxy = value != null && Proxy.isProxyClass(value.getClass());
        return isProxy && Proxy.getInvocationHandler(value) instanceof JdbcProxy handler ? handler.target : value;
    }

    final Object proxy() {
        return proxy;
    }

    /** Handles a method of the JDBC object. The work passes the call on to that object. */
    abstract @Nullable Object intercept(String method, Object[] arguments, Work forward) throws Throwable;

    @Override
    public final @Nullable Object invoke(Object self, Method method, Object @Nullable [] given) throws Throwable {
        Object[] arguments = given == null ? NO_ARGUMENTS : given;
        Work forward = () -> forward(method, arguments);
        return switch (method.getName()) {
            case "equals" -> target.equals(targetOf(arguments[0]));
            case "unwrap" -> getClass().equals(arguments[0]) ? this : forward.call();
            default -> intercept(method.getName(), arguments, forward);
        };
    }

    private @Nullable Object forward(Method method, Object[] arguments) throws Throwable {
        try {
            return method.invoke(target, arguments);
        } catch (InvocationTargetException e) {
            throw e.getTargetException();
        }
    }
}
