package io.github.semanode;

import jakarta.persistence.EntityManager;
import java.util.Objects;
import org.hibernate.Version;
import org.hibernate.engine.spi.CascadeStyle;
import org.hibernate.metamodel.mapping.EntityMappingType;

/**
 * The token check of {@link Fence} for JPA. It needs Hibernate on the class path, because JPA itself can neither list
 * the loaded entities nor detect their changes.
 *
 * <pre>{@code
 * lock.run(hold -> {
 *     transactions.executeWithoutResult(status -> {
 *         JpaFence.advance(entityManager, hold);
 *         entityManager.find(Account.class, id).add(amount);
 *     });
 *     hold.markDone();
 * });
 * }</pre>
 */
public final class JpaFence {
    private static final String USE_JDBC =
            "call Fence.advance on the connection of a new entity manager that uses no shared cache";

    private JpaFence() {}

    /**
     * Fences the entity manager's transaction as {@link Fence#advance} does, and throws the same unchecked exceptions.
     * Call it first in the transaction. It never flushes, and a failed check marks the transaction for rollback.
     *
     * <p>It refreshes each loaded entity whose rows have changed, which include those of its loaded collections, of
     * their members, and of the entities to which it cascades a refresh. Read an entity's fields again afterwards,
     * because a refresh replaces collections and embedded objects. It cannot refresh a detached entity, so do not merge
     * one that was loaded without the lock. From then on, the entity manager does not read the second-level cache or
     * the query cache, unless a query sets its own cache mode.
     *
     * <p>A further call with the same hold in the same transaction checks only the token, and keeps pending changes.
     *
     * @throws StaleTokenException if the table has a higher token
     * @throws InvalidRequestException if the entity manager has pending changes, has no transaction, or is not
     *     that of a supported Hibernate. A JSON or converted field counts as changed if its class does not implement
     *     {@code equals}. It is also thrown if Hibernate ignores an enabled filter in a refresh.
     * @throws jakarta.persistence.PersistenceException if a statement fails, or the row of a loaded entity was deleted
     */
    public static void advance(EntityManager entityManager, Hold hold) {
        Objects.requireNonNull(entityManager, "entityManager");
        Objects.requireNonNull(hold, "hold");
        Object delegate = entityManager.getDelegate();
        String provider = delegate.getClass().getName();
        if (!provider.startsWith("org.hibernate.")) {
            throw new InvalidRequestException("JpaFence.advance supports Hibernate, not " + provider + ": " + USE_JDBC);
        }
        requireSupportedHibernate();
        // With open-in-view, Spring's proxy reports no transaction even inside one, so check Hibernate's own session.
        EntityManager session = (EntityManager) delegate;
        if (!session.isOpen() || !session.isJoinedToTransaction()) {
            throw new InvalidRequestException("JpaFence.advance cannot protect later statements, because the entity"
                    + " manager has no transaction: begin one first, such as with Spring's TransactionTemplate");
        }
        new HibernateFence(entityManager).advance(hold);
    }

    /**
     * Rejects a Hibernate against which {@link HibernateFence} cannot link, which would otherwise fail only for some
     * entities. It looks for classes, because Hibernate 6 reports the program's own version from inside a merged jar.
     */
    private static void requireSupportedHibernate() {
        try {
            Class<?> unusedAddedIn6 = EntityMappingType.class;
            Class<?> unusedMovedIn8 = CascadeStyle.class;
        } catch (NoClassDefFoundError e) {
            throw new InvalidRequestException("JpaFence.advance supports Hibernate 6 and 7, not "
                    + Version.getVersionString() + ": use Hibernate 7, or " + USE_JDBC);
        }
    }
}
