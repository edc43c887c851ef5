package io.github.semanode.spring;

import static org.assertj.core.api.Assertions.assertThat;

import com.zaxxer.hikari.HikariDataSource;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import javax.sql.DataSource;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A Spring Boot application with {@link Methods}, whose database Flyway creates. */
final class App implements AutoCloseable {
    enum Stack {
        JDBC_POSTGRES,
        JDBC_MYSQL,
        JPA_POSTGRES,
        JPA_MYSQL
    }

    @EnableAutoConfiguration
    @Import(Methods.class)
    static class Main {}

    private static final String WITHOUT_JPA = "spring.autoconfigure.exclude="
            + "org.springframework.boot.hibernate.autoconfigure.HibernateJpaAutoConfiguration,"
            + "org.springframework.boot.data.jpa.autoconfigure.DataJpaRepositoriesAutoConfiguration";

    private static final Map<Stack, App> SHARED = new ConcurrentHashMap<>();

    final Database database;
    final ConfigurableApplicationContext context;
    final Methods methods;
    final JdbcTemplate jdbc;

    App(Stack stack, List<Class<?>> configurations, String... properties) {
        database = new Database(stack.name().endsWith("MYSQL") ? Database.Server.MYSQL : Database.Server.POSTGRES);
        context = new SpringApplicationBuilder(Main.class)
                .sources(configurations.toArray(Class<?>[]::new))
                .properties(
                        "sema.endpoints=" + Node.SHARED.endpoint(),
                        "spring.datasource.url=" + database.url,
                        "spring.datasource.username=" + database.user,
                        "spring.flyway.locations=classpath:db/migration/{vendor}",
                        stack.name().startsWith("JDBC") ? WITHOUT_JPA : "spring.jpa.open-in-view=false")
                .properties(properties)
                .run();
        methods = context.getBean(Methods.class);
        jdbc = context.getBean(JdbcTemplate.class);
        database.reset();
    }

    /** Returns an application that other tests use too, with its database reset. */
    static App shared(Stack stack) {
        App app = SHARED.computeIfAbsent(stack, _ -> new App(stack, List.of()));
        app.database.reset();
        return app;
    }

    DataSource dataSource() {
        return context.getBean(DataSource.class);
    }

    /** Adds 1 to the first account. */
    void write() {
        write(1);
    }

    void write(long id) {
        jdbc.update("UPDATE account SET balance = balance + 1 WHERE id = ?", id);
    }

    void transaction(Methods.Action work) {
        transaction(Propagation.REQUIRED, work);
    }

    void transaction(Propagation propagation, Methods.Action work) {
        TransactionTemplate template = template();
        template.setPropagationBehavior(propagation.value());
        template.executeWithoutResult(_ -> work.run());
    }

    void readOnlyTransaction(Methods.Action work) {
        TransactionTemplate template = template();
        template.setReadOnly(true);
        template.executeWithoutResult(_ -> work.run());
    }

    void assertNothingIsOpen() {
        assertThat(TransactionSynchronizationManager.getResourceMap()).isEmpty();
        assertThat(TransactionSynchronizationManager.isSynchronizationActive()).isFalse();
        assertThat(context.getBean(HikariDataSource.class).getHikariPoolMXBean().getActiveConnections())
                .isZero();
    }

    static void afterCommit(Methods.Action work) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                work.run();
            }
        });
    }

    @Override
    public void close() {
        context.close();
    }

    private TransactionTemplate template() {
        return new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
    }
}
