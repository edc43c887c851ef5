package io.github.semanode.spring;

import java.lang.reflect.Modifier;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Arrays;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Makes a DataSource return a {@link FencedConnection}. It does so outside a locked method too, because the caller's
 * transaction or an open entity manager can bring its connection into one.
 */
final class FencedDataSource implements MethodInterceptor {
    private static final FencedDataSource INSTANCE = new FencedDataSource();

    private FencedDataSource() {}

    /** Returns a proxy that also has the class of the pool, if possible, because a bean can inject it by that class. */
    static Object wrap(DataSource dataSource) {
        if (dataSource instanceof Advised proxy && proxy.indexOf(INSTANCE) >= 0) {
            return dataSource; // an alias; a second proxy would not share the transactions of the first
        }
        ProxyFactory factory = new ProxyFactory(dataSource);
        factory.setProxyTargetClass(isExtensible(dataSource.getClass()));
        factory.addAdvice(INSTANCE);
        return factory.getProxy();
    }

    /** Reports whether a DataSource is a result of {@link #wrap}, or delegates to one. */
    static boolean isFenced(DataSource dataSource) {
        try {
            return dataSource.isWrapperFor(FencedDataSource.class);
        } catch (SQLException unsupported) {
            return false;
        }
    }

    /**
     * Runs a call in which a router may select a pool. Under a fenced lock, it hides Spring's read-only flag, because a
     * replica can lack the writes of the previous holder.
     */
    static @Nullable Object routeAsWriter(Work call) throws Throwable {
        if (!TransactionSynchronizationManager.isCurrentTransactionReadOnly()
                || Locks.fenced().isEmpty()) {
            return call.call();
        }
        TransactionSynchronizationManager.setCurrentTransactionReadOnly(false);
        try {
            return call.call();
        } finally {
            TransactionSynchronizationManager.setCurrentTransactionReadOnly(true);
        }
    }

    private static boolean isExtensible(Class<?> type) {
        boolean hasVisibleConstructor = Arrays.stream(type.getDeclaredConstructors())
                .anyMatch(constructor -> !Modifier.isPrivate(constructor.getModifiers()));
        return hasVisibleConstructor && !Modifier.isFinal(type.getModifiers());
    }

    @Override
    public @Nullable Object invoke(MethodInvocation call) throws Throwable {
        @Nullable Object[] arguments = call.getArguments();
        if (call.getMethod().getName().equals("isWrapperFor") && FencedDataSource.class.equals(arguments[0])) {
            return true;
        }
        // A pool recognizes only its own connections, as in Hikari's evictConnection.
        Arrays.setAll(arguments, i -> JdbcProxy.targetOf(arguments[i]));
        Object result = routeAsWriter(call::proceed);
        return result instanceof Connection connection ? new FencedConnection(connection).proxy() : result;
    }
}
