package io.github.semanode.spring;

import javax.sql.DataSource;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.jdbc.DataSourceUnwrapper;
import org.springframework.boot.jdbc.metadata.DataSourcePoolMetadata;
import org.springframework.boot.jdbc.metadata.DataSourcePoolMetadataProvider;
import org.springframework.boot.jdbc.metadata.HikariDataSourcePoolMetadata;

/**
 * Keeps the metrics {@code jdbc.connections.active} and {@code idle}. Spring Boot reads them from a private field of
 * Hikari's pool, which is empty in a {@link FencedDataSource}.
 */
final class PoolMetadataPostProcessor implements BeanPostProcessor {
    private record Unwrapping(DataSourcePoolMetadataProvider provider) implements DataSourcePoolMetadataProvider {
        @Override
        public @Nullable DataSourcePoolMetadata getDataSourcePoolMetadata(DataSource dataSource) {
            DataSourcePoolMetadata metadata = provider.getDataSourcePoolMetadata(dataSource);
            if (metadata instanceof HikariDataSourcePoolMetadata) {
                DataSourcePoolMetadata ofPool =
                        provider.getDataSourcePoolMetadata(DataSourceUnwrapper.unwrapRoot(dataSource));
                return ofPool == null ? metadata : ofPool;
            }
            return metadata;
        }
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        return bean instanceof DataSourcePoolMetadataProvider provider ? new Unwrapping(provider) : bean;
    }
}
