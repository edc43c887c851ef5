package io.github.semanode.spring;

import io.github.semanode.Hold;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Collection;
import java.util.Collections;
import java.util.List;

/**
 * A lock that a {@link Locked} method has acquired.
 *
 * @param readWithoutToken the databases in which another transaction kept the token from being stored before a read.
 *     Unlike a set, a queue keeps its hash code as it grows.
 */
record HeldLock(Hold hold, List<String> names, Duration atMost, ArrayDeque<List<String>> readWithoutToken) {
    boolean hasAnyOf(Collection<String> others) {
        return !Collections.disjoint(names, others);
    }

    /** Reports whether a database has this token or a later one. The query waits for no other transaction. */
    boolean isStoredIn(Connection connection) throws SQLException {
        try (PreparedStatement query =
                connection.prepareStatement("SELECT 1 FROM sema_fence WHERE resource = ? AND token >= ?")) {
            query.setString(1, hold.name()); // a check stores all names together
            query.setLong(2, hold.token());
            return query.executeQuery().next();
        }
    }
}
