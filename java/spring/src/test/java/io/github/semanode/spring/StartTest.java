package io.github.semanode.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Flow;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.beans.factory.config.BeanDefinitionCustomizer;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.scheduling.annotation.Async;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionalEventListener;

/** What cannot work stops the application at its start. */
@SuppressWarnings({"UnusedMethod", "MethodCanBeStatic"})
class StartTest {
    static class Private {
        @Locked(value = "a", fence = false)
        private void work() {}
    }

    static class Final {
        @Locked(value = "a", fence = false)
        public final void work() {}
    }

    static class Static {
        @Locked(value = "a", fence = false)
        public static void work() {}
    }

    static class ReturnsFuture {
        @Locked(value = "a", fence = false)
        public CompletableFuture<String> work() {
            return new CompletableFuture<>();
        }
    }

    static class ReturnsStream {
        @Async
        @Locked(value = "a", fence = false)
        public Stream<String> work() {
            return Stream.of();
        }
    }

    static class ReturnsPublisher {
        @Locked(value = "a", fence = false)
        public Flow.Publisher<String> work() {
            return _ -> {};
        }
    }

    static class Configured {
        @Locked(value = "${name}", fence = false)
        public void work() {}
    }

    static class Fenced {
        @Locked("a")
        public void work() {}
    }

    static class Qualified {
        @Locked("a")
        @Transactional("second")
        public void work() {}
    }

    @Qualifier("second")
    static class QualifiedClass {
        @Locked("a")
        public void work() {}
    }

    static class Listener {
        @Locked("a")
        @TransactionalEventListener
        @Transactional(transactionManager = "second", propagation = Propagation.SUPPORTS)
        public void work(String event) {}
    }

    static class TwoManagers {
        @Bean
        DataSource dataSource() {
            return new DriverManagerDataSource();
        }

        @Bean
        TransactionManager first() {
            return new TransactionManager() {};
        }

        @Bean
        TransactionManager second(DataSource dataSource) {
            return new JdbcTransactionManager(dataSource);
        }
    }

    private final ApplicationContextRunner runner = Node.runner();

    @Test
    void rejectsAMethodThatCannotBeIntercepted() {
        assertFails(runner.withBean(Private.class), "Private.work(): Spring cannot intercept a private method: remove");
        assertFails(runner.withBean(Final.class), "cannot intercept a final method");
        assertFails(runner.withBean(Static.class), "cannot intercept a static method");
    }

    @Test
    void rejectsAResultThatOutlivesTheLock() {
        assertFails(runner.withBean(ReturnsFuture.class), "after the release: return a finished result");
        assertFails(runner.withBean(ReturnsStream.class), "after the release");
        assertFails(runner.withBean(ReturnsPublisher.class), "after the release");
    }

    @Test
    void checksALazyBean() {
        BeanDefinitionCustomizer lazy = definition -> definition.setLazyInit(true);
        assertFails(runner.withBean(Private.class, Private::new, lazy), "cannot intercept");
    }

    @Test
    void rejectsInvalidSettings() {
        ApplicationContextRunner configured = runner.withBean(Configured.class);
        assertFails(configured, "Could not resolve placeholder 'name'");
        assertFails(configured.withPropertyValues("name="), "give the lock a name");
        assertFails(configured.withPropertyValues("name=a", "sema.ttl=30"), "ttl must be 100 ms to 7 days");
        assertFails(runner.withPropertyValues("sema.key=key.pem"), "set sema.certificate");
    }

    @Test
    void rejectsFencingWithoutADatabase() {
        assertFails(runner.withBean(Fenced.class), "configure a database, or set fence = false");
    }

    @Test
    void rejectsAnUnknownManager() {
        assertFails(
                runner.withBean(Fenced.class).withBean(TransactionManager.class, () -> new TransactionManager() {}),
                "use a JdbcTransactionManager or JpaTransactionManager");
    }

    @Test
    void rejectsADataSourceThatIsNotABean() {
        assertFails(
                runner.withBean(Fenced.class)
                        .withBean(
                                TransactionManager.class,
                                () -> new JdbcTransactionManager(new DriverManagerDataSource())),
                "declare the pool as a bean");
    }

    @Test
    void severalManagersNeedAChoice() {
        ApplicationContextRunner twoManagers = runner.withUserConfiguration(TwoManagers.class);
        assertFails(twoManagers.withBean(Fenced.class), "make one @Primary, or name it in @Transactional");
        twoManagers.withBean(Qualified.class).run(context -> assertThat(context).hasNotFailed());
    }

    @Test
    void qualifierOfTheClassSelectsTheManager() {
        runner.withUserConfiguration(TwoManagers.class)
                .withBean(QualifiedClass.class)
                .run(context -> assertThat(context).hasNotFailed());
    }

    @Test
    void rejectsAListenerThatWouldJoinACompletedTransaction() {
        assertFails(
                runner.withUserConfiguration(TwoManagers.class).withBean(Listener.class),
                "add @Transactional(propagation = REQUIRES_NEW)");
    }

    @Test
    void rejectsAManagerWhosePoolIsUnfenced() {
        ApplicationContextRunner unfenced = runner.withPropertyValues("sema.unfenced-data-sources=other,dataSource");
        assertFails(unfenced.withUserConfiguration(TwoManagers.class).withBean(Qualified.class), "is not fenced");
    }

    private static void assertFails(ApplicationContextRunner runner, String message) {
        runner.run(context -> assertThat(context).getFailure().hasStackTraceContaining(message));
    }
}
