package io.github.semanode.spring;

import io.github.semanode.JpaFence;
import jakarta.persistence.CacheRetrieveMode;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.PersistenceException;
import java.sql.Connection;
import java.util.List;
import java.util.Objects;
import javax.sql.DataSource;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.jspecify.annotations.Nullable;
import org.springframework.orm.jpa.EntityManagerFactoryUtils;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;

/** Fences the transactions of Hibernate, whose caches could otherwise return data from before the lock. */
final class JpaTransactionFence extends TransactionFence {
    private final JpaTransactionManager manager;

    private JpaTransactionFence(JpaTransactionManager manager) {
        this.manager = manager;
    }

    /** Adds a fence to the bean if it is a manager of this kind. */
    static void attachTo(Object bean) {
        if (bean instanceof JpaTransactionManager manager) {
            manager.addListener(new JpaTransactionFence(manager));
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
        return session().doReturningWork(connection -> connection);
    }

    @Override
    void validate() {
        super.validate();
        try {
            factory().unwrap(SessionFactory.class);
        } catch (PersistenceException e) {
            throw new IllegalStateException("it fences JPA only with Hibernate: use that, or set fence = false", e);
        }
    }

    /**
     * Refreshes the entities that were loaded before the lock, as in the caller's transaction or with open-in-view.
     * Later transactions must not repeat that, because they save the changes that the method has made in between.
     */
    @Override
    void enter(List<HeldLock> locks) {
        Session session = session();
        if (!session.getTransaction().isActive()) {
            throw new IllegalTransactionStateException("@Locked cannot check its token in a transaction that has"
                    + " completed: add @Transactional(propagation = REQUIRES_NEW), or set fence = false");
        }
        session.setCacheRetrieveMode(CacheRetrieveMode.BYPASS);
        if (session.getStatistics().getEntityCount() > 0) {
            locks.forEach(lock -> CheckedTransaction.runUnchecked(() -> JpaFence.advance(session, lock.hold())));
        }
        checkTokens();
    }

    @Override
    void begin(TransactionExecution transaction) {
        session().setCacheRetrieveMode(CacheRetrieveMode.BYPASS);
        super.begin(transaction);
    }

    private Session session() {
        var entityManager = EntityManagerFactoryUtils.getTransactionalEntityManager(factory());
        return Objects.requireNonNull(entityManager).unwrap(Session.class);
    }

    private EntityManagerFactory factory() {
        return Objects.requireNonNull(manager.getEntityManagerFactory());
    }
}
