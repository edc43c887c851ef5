package io.github.semanode.spring;

import javax.sql.DataSource;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.PriorityOrdered;
import org.springframework.util.ClassUtils;

/**
 * Fences every DataSource and transaction manager of the application. Spring Boot would add a listener bean only to a
 * manager that it has created itself.
 */
final class FencingPostProcessor implements BeanPostProcessor, PriorityOrdered {
    private static final boolean HAS_HIBERNATE =
            isPresent("org.springframework.orm.jpa.JpaTransactionManager") && isPresent("org.hibernate.Session");

    /** Other post-processors can depend on the DataSource, so this one must exist before them. */
    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        JdbcTransactionFence.attachTo(bean);
        if (HAS_HIBERNATE) {
            JpaTransactionFence.attachTo(bean);
        }
        return bean instanceof DataSource dataSource ? FencedDataSource.wrap(dataSource) : bean;
    }

    private static boolean isPresent(String className) {
        return ClassUtils.isPresent(className, FencingPostProcessor.class.getClassLoader());
    }
}
