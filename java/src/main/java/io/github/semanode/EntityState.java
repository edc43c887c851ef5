package io.github.semanode;

import static org.hibernate.bytecode.enhance.spi.LazyPropertyInitializer.UNFETCHED_PROPERTY;
import static org.hibernate.property.access.internal.PropertyAccessStrategyBackRefImpl.UNKNOWN;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.time.temporal.Temporal;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.stream.IntStream;
import org.hibernate.Session;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.persister.collection.CollectionPersister;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.type.CollectionType;
import org.hibernate.type.ComponentType;
import org.hibernate.type.EntityType;
import org.hibernate.type.Type;
import org.jspecify.annotations.Nullable;

/**
 * Turns entities and collections into values that can be compared across sessions. Equal values mean equal rows. The
 * reverse can be false, as for a large object, which only causes a needless refresh.
 */
record EntityState(Session session) {
    /** The value of a column. Times are equal within a microsecond, because the database rounds the nanoseconds. */
    private record Column(Type type, Object value) {
        @Override
        public boolean equals(Object other) {
            if (other instanceof Column(Type _, Temporal time) && isTime(value)) {
                return Duration.between((Temporal) value, time).abs().compareTo(Duration.ofNanos(1000)) < 0;
            }
            return other instanceof Column column && type.isEqual(value, column.value);
        }

        @Override
        public int hashCode() {
            return isTime(value) ? 0 : type.getHashCode(value);
        }

        private static boolean isTime(Object value) {
            return value instanceof Temporal time && time.isSupported(ChronoUnit.NANOS);
        }
    }

    /** Returns the state of an entity, without the members of its collections. */
    Object of(EntityPersister persister, Object entity) {
        return of(persister.getPropertyTypes(), persister.getValues(entity));
    }

    /** Loads a collection, and counts its members. Their order matters only if a column stores it. */
    @SuppressWarnings("removal") // the mapping model has no Type
    Object of(CollectionPersister persister, PersistentCollection<?> collection) {
        collection.forceInitialization();
        Map<Object, Integer> counts = new HashMap<>();
        var entries = collection.entries(persister);
        for (int i = 0; entries.hasNext(); i++) {
            Object entry = entries.next();
            Object index = persister.hasIndex() ? collection.getIndex(entry, i, persister) : null;
            Object member = of(persister.getElementType(), collection.getElement(entry));
            counts.merge(Arrays.asList(of(persister.getIndexType(), index), member), 1, Integer::sum);
        }
        return counts;
    }

    /** The values of an embedded object with subclasses end with its class, which has no type. */
    private Object of(Type[] types, @Nullable Object[] values) {
        return IntStream.range(0, values.length)
                .mapToObj(i -> i < types.length ? of(types[i], values[i]) : values[i])
                .toList();
    }

    private @Nullable Object of(@Nullable Type type, @Nullable Object value) {
        boolean isPlaceholder = UNFETCHED_PROPERTY.equals(value) || UNKNOWN.equals(value);
        if (type instanceof ComponentType embedded && !isPlaceholder) {
            return of(embedded.getSubtypes(), embedded.getPropertyValues(value)); // null has the fields of an empty one
        }
        if (type == null || value == null || isPlaceholder) {
            return value;
        }
        return switch (type) {
            case CollectionType collection -> collection.getRole();
            // A refresh replaces a detached target, whose fields can be stale.
            case EntityType _ -> session.contains(value) ? session.getIdentifier(value) : new Object();
            default -> new Column(type, value);
        };
    }
}
