package io.github.semanode.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.semanode.StaleTokenException;
import jakarta.persistence.CacheRetrieveMode;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.support.TransactionSynchronizationManager;

@ParameterizedClass
@EnumSource(
        value = App.Stack.class,
        names = {"JPA_POSTGRES", "JPA_MYSQL"})
class JpaTest {
    private final App app;
    private final AccountRepository accounts;

    JpaTest(App.Stack stack) {
        app = App.shared(stack);
        accounts = app.context.getBean(AccountRepository.class);
    }

    @AfterEach
    void checkThatNothingIsOpen() {
        app.assertNothingIsOpen();
    }

    @Test
    void fencesARepositorysOwnTransaction() {
        assertThatThrownBy(() -> app.methods.around(1, () -> {
                    Account account = find(1);
                    app.database.overtake(1);
                    account.balance++;
                    accounts.save(account);
                }))
                .isInstanceOf(StaleTokenException.class);
        assertThat(app.database.total()).isZero();
    }

    @Test
    void refreshesAnEntityFromBeforeTheLock() {
        inView(() -> {
            find(1);
            app.database.direct.update("UPDATE account SET balance = 10 WHERE id = 1");
            app.methods.inTransaction(1, () -> find(1).balance++);
        });
        assertThat(app.database.total()).isEqualTo(11);
    }

    @Test
    void refreshesTheEntitiesOfACallerWithoutATransaction() {
        EntityManager entityManager = app.context.getBean(EntityManager.class);
        app.transaction(Propagation.SUPPORTS, () -> {
            entityManager.find(Account.class, 1L);
            app.database.direct.update("UPDATE account SET balance = 10 WHERE id = 1");
            app.methods.around(1, () -> {
                Account account = entityManager.find(Account.class, 1L);
                account.balance++;
                accounts.save(account);
            });
        });
        assertThat(app.database.total()).isEqualTo(11);
    }

    @Test
    void innerMethodKeepsTheChangesOfTheOuterOne() {
        app.methods.inTransaction(1, () -> {
            find(1).balance++;
            app.methods.inTransaction(2, () -> find(2).balance++);
        });
        inView(() -> app.methods.around(1, () -> {
            Account account = find(1);
            account.balance++;
            app.methods.inTransaction(2, () -> find(2).balance++);
            accounts.save(account);
        }));
        assertThat(app.database.total()).isEqualTo(4);
    }

    @Test
    void innerMethodWithoutATransactionDoesNotRepeatASavedChange() {
        EntityManager entityManager = app.context.getBean(EntityManager.class);
        Methods.Action deposit = () -> {
            Account account = entityManager.find(Account.class, 2L);
            account.balance++;
            accounts.save(account);
        };
        app.methods.around(
                1,
                () -> app.transaction(Propagation.NOT_SUPPORTED, () -> {
                    app.methods.around(2, deposit);
                    app.database.direct.update("UPDATE account SET balance = balance + 100 WHERE id = 2");
                    assertThatThrownBy(() -> app.methods.around(2, deposit))
                            .hasMessageContaining("EntityManager.clear");
                    assertThat(app.database.total()).isEqualTo(101);

                    entityManager.clear();
                    app.methods.around(2, deposit);
                }));
        assertThat(app.database.total()).isEqualTo(102);
    }

    @Test
    void savesAChangeThatWasMadeBetweenTransactions() {
        inView(() -> app.methods.around(1, () -> {
            Account account = find(1);
            account.balance++;
            accounts.save(account);
        }));
        assertThat(app.database.total()).isEqualTo(1);
    }

    @Test
    void staleTransactionLeavesTheOpenEntityManagerUsable() {
        inView(() -> {
            assertThatThrownBy(() -> app.methods.around(1, () -> {
                        app.database.overtake(1);
                        app.transaction(() -> find(1).balance++);
                    }))
                    .isInstanceOf(StaleTokenException.class);
            app.methods.inTransaction(2, () -> find(2).balance++);
        });
        assertThat(app.database.total()).isEqualTo(1);
    }

    @Test
    void transactionChangesEntitiesUnderSeveralLocks() {
        app.transaction(() -> {
            app.methods.inTransaction(1, () -> find(1).balance++);
            app.methods.inTransaction(2, () -> find(2).balance++);
            app.methods.inTransaction(1, () -> find(1).balance++);
        });
        assertThat(app.database.total()).isEqualTo(3);
    }

    @Test
    void rejectsAChangeFromBeforeTheLockBeforeTheWork() {
        assertThatThrownBy(() -> inView(() -> {
                    find(1).balance++;
                    app.methods.around(1, app::write);
                }))
                .hasMessageContaining("changed without a lock");
        assertThatThrownBy(() -> app.transaction(() -> {
                    find(1).balance++;
                    app.methods.around(1, app::write);
                }))
                .hasMessageContaining("flush them first");
        assertThat(app.database.total()).isZero();
    }

    @Test
    void rejectsACompletedTransactionBeforeTheWork() {
        assertThatThrownBy(() -> app.transaction(() -> App.afterCommit(() -> app.methods.around(1, app::write))))
                .isInstanceOf(IllegalTransactionStateException.class)
                .hasMessageContaining("REQUIRES_NEW");
        app.transaction(() -> App.afterCommit(() -> app.methods.inNewTransaction(1, app::write)));
        assertThat(app.database.total()).isEqualTo(1);
    }

    @Test
    void transactionsBypassTheSharedCache() {
        EntityManager entityManager = app.context.getBean(EntityManager.class);
        Methods.Action check =
                () -> assertThat(entityManager.getCacheRetrieveMode()).isEqualTo(CacheRetrieveMode.BYPASS);
        app.methods.reading(1, check);
        app.methods.inTransaction(1, check);
        app.transaction(() -> app.methods.around(1, check));
        app.transaction(() -> assertThat(entityManager.getCacheRetrieveMode()).isEqualTo(CacheRetrieveMode.USE));
    }

    private Account find(long id) {
        return accounts.findById(id).orElseThrow();
    }

    /** Binds one entity manager to the thread, as open-in-view does for a web request. */
    private void inView(Methods.Action request) {
        EntityManagerFactory factory = app.context.getBean(EntityManagerFactory.class);
        try (EntityManager entityManager = factory.createEntityManager()) {
            TransactionSynchronizationManager.bindResource(factory, new EntityManagerHolder(entityManager));
            request.run();
        } finally {
            TransactionSynchronizationManager.unbindResource(factory);
        }
    }
}
