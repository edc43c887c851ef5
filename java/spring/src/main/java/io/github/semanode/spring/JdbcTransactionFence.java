package io.github.semanode.spring;

import java.sql.Connection;
import java.util.List;
import java.util.Objects;
import javax.sql.DataSource;
import org.jspecify.annotations.Nullable;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.PlatformTransactionManager;

/** Fences the transactions of plain JDBC. */
final class JdbcTransactionFence extends TransactionFence {
    private final DataSourceTransactionManager manager;

    private JdbcTransactionFence(DataSourceTransactionManager manager, List<DataSource> listedPools) {
        super(listedPools);
        this.manager = manager;
    }

    /** Adds a fence to the bean if it is a manager of this kind. */
    static void attachTo(Object bean, List<DataSource> listedPools) {
        if (bean instanceof DataSourceTransactionManager manager) {
            manager.addListener(new JdbcTransactionFence(manager, listedPools));
        }
    }

    @Override
    PlatformTransactionManager manager() {
        return manager;
    }

    @Override
    @Nullable
    DataSource dataSource() {
        return manager.getDataSource();
    }

    @Override
    Connection connection() {
        return DataSourceUtils.getConnection(Objects.requireNonNull(dataSource()));
    }
}
