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
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Fences the transactions of Hibernate, whose caches could otherwise return data from before the lock. */
final class JpaTransactionFence extends TransactionFence {
    private static final String CHANGED_WITHOUT_LOCK = "@Locked found entities that were changed without a lock, and"
            + " may be stale: change them in the locked method, or flush them first if no lock protects them";
    private static final String CHANGED_WITHOUT_TRANSACTION = "@Locked cannot reload entities that were changed under"
            + " SUPPORTS or NOT_SUPPORTED: remove that propagation, or save them and call EntityManager.clear first";

    private final JpaTransactionManager manager;

    private JpaTransactionFence(JpaTransactionManager manager, List<DataSource> listedPools) {
        super(listedPools);
        this.manager = manager;
    }

    /** Adds a fence to the bean if it is a manager of this kind. */
    static void attachTo(Object bean, List<DataSource> listedPools) {
        if (bean instanceof JpaTransactionManager manager) {
            manager.addListener(new JpaTransactionFence(manager, listedPools));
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
    void enter(TransactionExecution transaction, List<HeldLock> locks) {
        Session session = session();
        if (!session.getTransaction().isActive()) {
            throw new IllegalTransactionStateException("@Locked cannot check its token in a transaction that has"
                    + " completed: add @Transactional(propagation = REQUIRES_NEW), or set fence = false");
        }
        boolean isInsideFencedMethod = Locks.fenced().size() > locks.size();
        boolean followsFencedMethod =
                !transaction.isNewTransaction() && fencedConnection().hasCheckedTransaction();
        session.setCacheRetrieveMode(CacheRetrieveMode.BYPASS);
        use(FencedConnection::checkTokens);
        if (isInsideFencedMethod || followsFencedMethod) {
            session.flush(); // the pending changes were made after a token check
        }
        if (hasEntities(session)) {
            refresh(session, locks, CHANGED_WITHOUT_LOCK);
            use(FencedConnection::restoreIdleLimit);
        }
    }

    /**
     * Under SUPPORTS or NOT_SUPPORTED, the caller has an entity manager that no transaction of Spring uses. Its entities
     * count as changed even after they were saved, so a flush could overwrite later writes with their old state.
     */
    @Override
    void afterEntry(List<HeldLock> locks) {
        boolean isSeparate = !TransactionSynchronizationManager.isActualTransactionActive()
                && TransactionSynchronizationManager.getResource(factory()) instanceof EntityManagerHolder holder
                && holder.isSynchronizedWithTransaction();
        if (!isSeparate || !hasEntities(session())) {
            return;
        }
        session().inTransaction(_ -> refresh(session(), locks, CHANGED_WITHOUT_TRANSACTION));
    }

    @Override
    void begin(TransactionExecution transaction) {
        session().setCacheRetrieveMode(CacheRetrieveMode.BYPASS);
        super.begin(transaction);
    }

    private static boolean hasEntities(Session session) {
        return session.getStatistics().getEntityCount() > 0;
    }

    /** Rejects pending changes with the given message. */
    private static void refresh(Session session, List<HeldLock> locks, String rejection) {
        if (session.isDirty()) {
            throw new IllegalTransactionStateException(rejection
                    + "; a JSON or converted field also counts as changed if its class does not implement equals");
        }
        locks.forEach(lock -> CheckedTransaction.runUnchecked(() -> JpaFence.advance(session, lock.hold())));
    }

    private Session session() {
        var entityManager = EntityManagerFactoryUtils.getTransactionalEntityManager(factory());
        return Objects.requireNonNull(entityManager).unwrap(Session.class);
    }

    private EntityManagerFactory factory() {
        return Objects.requireNonNull(manager.getEntityManagerFactory());
    }
}
