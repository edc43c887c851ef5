package io.github.semanode.spring;

import java.util.List;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import javax.sql.DataSource;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.PriorityOrdered;
import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;

/**
 * Fences every DataSource and transaction manager of the application. Spring Boot would add a listener bean only to a
 * manager that it has created itself.
 */
final class FencingPostProcessor implements BeanPostProcessor, PriorityOrdered {
    private static final boolean HAS_HIBERNATE =
            isPresent("org.springframework.orm.jpa.JpaTransactionManager") && isPresent("org.hibernate.Session");

    private final Set<String> unfencedDataSources;
    private final List<DataSource> listedPools = new CopyOnWriteArrayList<>();

    /** It binds its property itself, because it is created before the bean of the properties can be. */
    FencingPostProcessor(Environment environment) {
        unfencedDataSources = Binder.get(environment)
                .bind("sema.unfenced-data-sources", Bindable.setOf(String.class))
                .orElseGet(Set::of);
    }

    /** Other post-processors can depend on the DataSource, so this one must exist before them. */
    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        JdbcTransactionFence.attachTo(bean, listedPools);
        if (HAS_HIBERNATE) {
            JpaTransactionFence.attachTo(bean, listedPools);
        }
        if (bean instanceof DataSource dataSource) {
            if (!unfencedDataSources.contains(name)) {
                return FencedDataSource.wrap(dataSource);
            }
            listedPools.add(dataSource);
        }
        return bean;
    }

    private static boolean isPresent(String className) {
        return ClassUtils.isPresent(className, FencingPostProcessor.class.getClassLoader());
    }
}
