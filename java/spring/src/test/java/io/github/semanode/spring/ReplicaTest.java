package io.github.semanode.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.sql.Connection;
import java.sql.Savepoint;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.AfterParameterizedClassInvocation;
import org.junit.jupiter.params.BeforeParameterizedClassInvocation;
import org.junit.jupiter.params.Parameter;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.jdbc.autoconfigure.DataSourceProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Applications that send their read-only transactions to a replica, which lags. */
@ParameterizedClass
@MethodSource("applications")
class ReplicaTest {
    enum Router {
        /** Spring's proxy selects the replica when the connection is made read-only. */
        LAZY_PROXY,
        /** The same proxy is not the bean itself. */
        WRAPPED_LAZY_PROXY,
        /** A router reads the thread's read-only flag at the first statement. */
        LAZY_FLAG,
        /** The same router is not lazy, so it sees the flag only without an actual transaction. */
        EAGER_FLAG
    }

    static class Pools {
        @Bean
        HikariDataSource pool(DataSourceProperties properties) {
            return properties
                    .initializeDataSourceBuilder()
                    .type(HikariDataSource.class)
                    .build();
        }

        @Bean
        @Primary
        DataSource router(
                HikariDataSource pool, @Value("${router}") Router router, @Value("${replica-port}") int port) {
            DataSource replica =
                    new DriverManagerDataSource(Replica.urlOf(pool.getJdbcUrl(), port), pool.getUsername(), "");
            var lazy = new LazyConnectionDataSourceProxy(pool);
            lazy.setReadOnlyDataSource(replica);
            var byFlag = new AbstractRoutingDataSource() {
                @Override
                protected Object determineCurrentLookupKey() {
                    return TransactionSynchronizationManager.isCurrentTransactionReadOnly();
                }
            };
            byFlag.setTargetDataSources(Map.of(false, pool, true, replica));
            byFlag.afterPropertiesSet();
            return switch (router) {
                case LAZY_PROXY -> lazy;
                case WRAPPED_LAZY_PROXY -> new DelegatingDataSource(lazy);
                case LAZY_FLAG -> new LazyConnectionDataSourceProxy(byFlag);
                case EAGER_FLAG -> byFlag;
            };
        }
    }

    private static Replica replica;
    private static App app;

    @Parameter(0)
    App.Stack stack;

    @Parameter(1)
    Router router;

    static Stream<Arguments> applications() {
        return Stream.of(
                Arguments.of(App.Stack.JPA_POSTGRES, Router.LAZY_PROXY),
                Arguments.of(App.Stack.JDBC_POSTGRES, Router.WRAPPED_LAZY_PROXY),
                Arguments.of(App.Stack.JPA_POSTGRES, Router.LAZY_FLAG),
                Arguments.of(App.Stack.JDBC_POSTGRES, Router.EAGER_FLAG));
    }

    @BeforeAll
    static void startReplica() throws IOException, InterruptedException {
        replica = new Replica();
    }

    @AfterAll
    static void stopReplica() throws IOException {
        if (replica != null) {
            replica.close();
        }
    }

    @BeforeParameterizedClassInvocation
    static void startApplication(App.Stack stack, Router router) {
        app = new App(stack, List.of(Pools.class), "router=" + router, "replica-port=" + replica.port);
    }

    @AfterParameterizedClassInvocation
    static void stopApplication() {
        app.close();
    }

    @BeforeEach
    void makeTheReplicaLag() {
        app.database.reset();
        replica.catchUpAndPause();
    }

    @AfterEach
    void checkThatNothingIsOpen() {
        app.assertNothingIsOpen();
    }

    @Test
    void depositsAfterAReadOnlyTransactionAddUp() {
        for (Propagation propagation : List.of(Propagation.REQUIRED, Propagation.SUPPORTS)) {
            for (int i = 0; i < 3; i++) {
                app.methods.around(1, () -> {
                    long balance = readOnly(propagation, ReplicaTest::balance);
                    app.transaction(() -> app.jdbc.update("UPDATE account SET balance = ? WHERE id = 1", balance + 1));
                });
            }
        }
        assertThat(app.database.total()).isEqualTo(6);
    }

    @Test
    void transactionStaysReadOnly() {
        assertThatThrownBy(() -> app.methods.reading(1, () -> {
                    assertThat(balance()).isZero();
                    assertThat(TransactionSynchronizationManager.isCurrentTransactionReadOnly())
                            .isTrue();
                    app.write();
                }))
                .hasStackTraceContaining("in a read-only transaction");
        app.write();
        assertThat(app.database.total()).isEqualTo(1);
    }

    @Test
    void savepointBeforeTheFirstStatementStaysValid() {
        app.methods.reading(1, () -> {
            Connection connection = DataSourceUtils.getConnection(app.dataSource());
            Savepoint savepoint = connection.setSavepoint();
            assertThat(balance()).isZero();
            connection.rollback(savepoint);
        });
    }

    @Test
    void readOnlyTransactionIsNotChecked() {
        app.methods.around(1, () -> {
            app.database.overtake(1);
            assertThat(readOnly(Propagation.REQUIRED, ReplicaTest::balance)).isZero();
        });
    }

    @Test
    void readsWithoutAFenceUseTheReplica() {
        Propagation propagation = router == Router.EAGER_FLAG ? Propagation.SUPPORTS : Propagation.REQUIRED;
        app.write();
        assertThat(readOnly(propagation, ReplicaTest::balance)).isZero();
        app.methods.unfenced(
                1, () -> assertThat(readOnly(propagation, ReplicaTest::balance)).isZero());
    }

    private static long balance() {
        return app.jdbc.queryForObject("SELECT balance FROM account WHERE id = 1", long.class);
    }

    private static long readOnly(Propagation propagation, Supplier<Long> read) {
        var template = new TransactionTemplate(app.context.getBean(PlatformTransactionManager.class));
        template.setReadOnly(true);
        template.setPropagationBehavior(propagation.value());
        return template.execute(_ -> read.get());
    }
}
