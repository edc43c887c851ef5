package io.github.semanode.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.springframework.transaction.annotation.Propagation.REQUIRES_NEW;

import java.util.List;
import org.junit.jupiter.api.Test;

/** How long PostgreSQL lets a fenced transaction wait for another service. */
class IdleLimitTest {
    private final App app = App.shared(App.Stack.JPA_POSTGRES);

    @Test
    void limitIsTheMaximumHoldTime() {
        app.methods.inTransaction(1, () -> assertLimit(app, "1min"));
        app.methods.brief(1, () -> app.transaction(() -> assertLimit(app, "20s")));
        app.methods.around(1, () -> assertLimit(app, "10s")); // a single statement needs no more
        app.transaction(() -> assertLimit(app, "0"));
    }

    @Test
    void innerMethodDoesNotLowerTheLimit() {
        app.methods.inTransaction(1, () -> {
            assertThat(app.context.getBean(AccountRepository.class).findById(1L))
                    .isPresent();
            app.methods.brief(2, () -> assertLimit(app, "1min"));
        });
    }

    /** If the outer transaction ended first, the inner one could commit behind the next holder. */
    @Test
    void innerTransactionCannotOutlastTheOuterOne() {
        app.methods.brief(
                1,
                () -> app.transaction(() -> {
                    app.transaction(REQUIRES_NEW, () -> assertLimit(app, "20s"));
                    app.methods.inNewTransaction(2, () -> assertLimit(app, "1min"));
                    assertLimit(app, "1min");
                }));
    }

    @Test
    void lowerLimitOfTheApplicationStays() {
        String setting = "spring.datasource.hikari.connection-init-sql=SET idle_in_transaction_session_timeout = '9s'";
        try (App strict = new App(App.Stack.JDBC_POSTGRES, List.of(), setting)) {
            strict.methods.inTransaction(1, () -> assertLimit(strict, "9s"));
        }
    }

    private static void assertLimit(App app, String limit) {
        assertThat(app.jdbc.queryForObject("SHOW idle_in_transaction_session_timeout", String.class))
                .isEqualTo(limit);
    }
}
