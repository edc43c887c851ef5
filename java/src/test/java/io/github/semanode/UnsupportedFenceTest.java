package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import jakarta.persistence.EntityManager;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import org.junit.jupiter.api.Test;

final class UnsupportedFenceTest extends RealNodeFixture {
    @Test
    void otherDatabaseIsRejected() {
        Connection h2 = returning(Connection.class, returning(DatabaseMetaData.class, "H2"));

        assertThatThrownBy(() -> Database.advance(h2, 5))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContaining("supports PostgreSQL, MySQL and MariaDB, not H2");
    }

    @Test
    void otherJpaProviderIsRejected() {
        EntityManager other = returning(EntityManager.class, true);

        assertThatThrownBy(() -> lock.run(hold -> JpaFence.advance(other, hold)))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContaining("supports Hibernate, not");
    }

    /** Returns an object whose methods all return the result. */
    private static <T> T returning(Class<T> type, Object result) {
        Class<?>[] interfaces = {type};
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), interfaces, (proxy, method, args) -> result));
    }
}
