package io.github.semanode;

import static java.util.stream.Collectors.groupingBy;

import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.hibernate.CacheMode;
import org.hibernate.Filter;
import org.hibernate.Hibernate;
import org.hibernate.Session;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.engine.spi.PersistenceContext;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.internal.FilterImpl;
import org.hibernate.jpa.HibernateHints;
import org.hibernate.persister.collection.CollectionPersister;

/** Compares a session's entities with copies, which a second session loads in batches on the same connection. */
final class StoredEntities {
    /** The entities whose rows have changed, including those of their loaded collections and of the members. */
    final Set<Object> stale = Collections.newSetFromMap(new IdentityHashMap<>());
    /** The names of the loaded collections whose members are not those that an enabled filter selects. */
    final Set<String> misfiltered = new TreeSet<>();

    private final SessionImplementor session;
    private final PersistenceContext context;

    StoredEntities(SessionImplementor session) {
        this.session = session;
        context = session.getPersistenceContext();
        try (Session reader = session.sessionWithOptions().connection().openSession()) {
            reader.setCacheMode(CacheMode.IGNORE);
            reader.setProperty(HibernateHints.HINT_BATCH_FETCH_SIZE, context.getNumberOfManagedEntities());
            copyFilters((SessionImplementor) reader);
            compareEntities((SessionImplementor) reader);
            compareCollections((SessionImplementor) reader);
            reader.clear(); // the first session keeps a reference to the second
        }
    }

    private void copyFilters(SessionImplementor reader) {
        Set.copyOf(reader.getLoadQueryInfluencers().getEnabledFilterNames()).forEach(reader::disableFilter);
        session.getLoadQueryInfluencers().getEnabledFilters().forEach((name, filter) -> {
            Filter copy = reader.enableFilter(name);
            ((FilterImpl) filter).getParameters().forEach((parameter, value) -> {
                if (value instanceof Collection<?> values) {
                    copy.setParameterList(parameter, values);
                } else {
                    copy.setParameter(parameter, value);
                }
            });
        });
    }

    @SuppressWarnings("removal") // Hibernate 6 has no findMultiple
    private void compareEntities(SessionImplementor reader) {
        var all = Stream.of(context.reentrantSafeEntityEntries());
        all.collect(groupingBy(managed -> managed.getValue().getPersister())).forEach((persister, entities) -> {
            var ids = entities.stream().map(managed -> managed.getValue().getId());
            var loader = reader.byMultipleIds(persister.getEntityName());
            List<?> copies = loader.with(CacheMode.IGNORE).multiLoad(ids.toList()); // it overrides the session's mode
            for (int i = 0; i < entities.size(); i++) {
                Object entity = entities.get(i).getKey();
                Object state = new EntityState(session).of(persister, entity);
                Object copy = Hibernate.unproxy(copies.get(i));
                if (copy == null || !state.equals(new EntityState(reader).of(persister, copy))) {
                    stale.add(entity);
                }
            }
        });
    }

    @SuppressWarnings("deprecation") // only getCollectionsByKey has keys that are valid in another session
    private void compareCollections(SessionImplementor reader) {
        var loaded = new HashMap<>(context.getCollectionsByKey());
        loaded.values().removeIf(collection -> !collection.wasInitialized());
        PersistenceContext copies = reader.getPersistenceContext();
        copies.getCollectionsByKey().forEach((key, copy) -> {
            if (!loaded.containsKey(key)) { // it could be large
                copies.getBatchFetchQueue().removeBatchLoadableCollection(copies.getCollectionEntry(copy));
            }
        });
        loaded.forEach((key, collection) -> {
            CollectionPersister persister = persisterOf(collection);
            Object state = new EntityState(session).of(persister, collection);
            PersistentCollection<?> copy = copies.getCollection(key);
            if (copy == null || !state.equals(new EntityState(reader).of(persister, copy))) {
                stale.add(collection.getOwner());
                if (persister.isAffectedByEnabledFilters(session)) {
                    misfiltered.add(persister.getRole());
                }
            }
        });
        // A collection's order, or what its owner computes in @PostLoad, can depend on a member's fields.
        int known = 0;
        while (stale.size() > known) {
            known = stale.size();
            loaded.values().stream().filter(this::hasStaleMember).forEach(members -> stale.add(members.getOwner()));
        }
    }

    private boolean hasStaleMember(PersistentCollection<?> collection) {
        for (var entries = collection.entries(persisterOf(collection)); entries.hasNext(); ) {
            Object member = collection.getElement(entries.next());
            if (Hibernate.isInitialized(member) && stale.contains(Hibernate.unproxy(member))) {
                return true;
            }
        }
        return false;
    }

    private CollectionPersister persisterOf(PersistentCollection<?> collection) {
        return context.getCollectionEntry(collection).getLoadedPersister();
    }
}
