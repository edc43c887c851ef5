package io.github.semanode;

import io.github.semanode.internal.runtime.InterruptScope;
import io.github.semanode.internal.runtime.Text;
import io.github.semanode.internal.runtime.Timeouts;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * The holds of one client that belong to a thread, and so are not released while that thread waits. A hold from {@link
 * NamedLock#acquire} is not among them, because any thread may close it.
 */
final class ThreadHolds {
    /** What ties a hold to its thread. */
    enum Scope {
        BLOCK("in an enclosing block: blocks are not reentrant, so pass the Hold on"),
        VIEW("through asLock(): only a view with the same first name can reenter it, so use one or pass the Hold on"),
        TRANSACTION("until its transaction completes: use holdUntilCompletion again, or pass the Hold on"),
        KEPT("until the transaction that released it ends: only that transaction can take it again, with no further"
                + " names and one hold at a time. Take all names as one multi-lock, or set ignoreTransaction if the"
                + " lock protects none of the transaction's data");

        private final String explanation;

        Scope(String explanation) {
            this.explanation = explanation;
        }

        private boolean isBlockOrKept() {
            return this == BLOCK || this == KEPT;
        }
    }

    /** One hold of the thread that created the entry. */
    static final class Entry {
        private final Thread thread = Thread.currentThread();
        private final Scope scope;
        final Hold hold;

        // The state of a view, which only the entry's thread uses.
        /** The number of unlocks that are outstanding. */
        long count = 1;
        /** The part of the count that belongs to read views. */
        long reads;
        /** Whether isHeldByCurrentThread has reported a loss while only one unlock was outstanding. */
        boolean unlockOptional;
        /** Set while a loss interrupts the thread. */
        @Nullable
        InterruptScope interruptScope;

        private Entry(Scope scope, Hold hold) {
            this.scope = scope;
            this.hold = hold;
        }
    }

    private record Key(Thread thread, String name) {}

    /** A multi-lock is listed under each of its names. The lists are immutable and never empty. */
    private final Map<Key, List<Entry>> entries = new ConcurrentHashMap<>();

    /** Records a hold of the current thread. */
    Entry add(Scope scope, Hold hold) {
        Entry entry = new Entry(scope, hold);
        for (Claim claim : hold.options().claims()) {
            entries.merge(new Key(entry.thread, claim.name()), List.of(entry), ThreadHolds::concat);
        }
        return entry;
    }

    /** Removes an entry if it is present. Any thread may call it, as JTA does when it completes a transaction. */
    void remove(Entry entry) {
        for (Claim claim : entry.hold.options().claims()) {
            entries.computeIfPresent(new Key(entry.thread, claim.name()), (key, all) -> without(all, entry));
        }
    }

    /** Returns the current thread's entries of a scope that include the name. */
    List<Entry> find(Scope scope, String name) {
        return find(name).stream().filter(entry -> entry.scope == scope).toList();
    }

    /** Reports whether the current thread runs in a block, or has a kept lock. It visits all entries. */
    boolean isInsideBlockOrTransaction() {
        return entries.values().stream()
                .flatMap(List::stream)
                .anyMatch(entry -> entry.scope.isBlockOrKept() && entry.thread.equals(Thread.currentThread()));
    }

    boolean isEmpty() {
        return entries.isEmpty();
    }

    /** Throws if the current thread's own holds leave too few permits for a request that would wait for them. */
    void rejectWaitForItself(LockOptions options, long wait) {
        for (Claim wanted : options.claims()) {
            rejectWaitForItself(wanted, wait);
        }
    }

    private void rejectWaitForItself(Claim wanted, long wait) {
        List<Claim> together = new ArrayList<>(List.of(wanted));
        for (Entry entry : find(wanted.name())) {
            if (!forbidsWait(entry, wait)) {
                continue;
            }
            entry.hold.options().claims().stream()
                    .filter(held -> held.name().equals(wanted.name()))
                    .forEach(together::add);
            if (!Claim.fit(together)) {
                String message = "this thread would wait for itself, because it holds lock " + Text.quote(wanted.name())
                        + " " + entry.scope.explanation;
                throw new InvalidRequestException(message, wanted.name());
            }
        }
    }

    /** A block and a kept lock forbid every wait. The other scopes forbid only a wait that would never end. */
    private static boolean forbidsWait(Entry entry, long wait) {
        if (wait == 0 || !entry.hold.isHeld()) {
            return false;
        }
        boolean endless = wait == Timeouts.NEVER && entry.hold.options().atMost() == 0;
        return endless || entry.scope.isBlockOrKept();
    }

    private List<Entry> find(String name) {
        return entries.getOrDefault(new Key(Thread.currentThread(), name), List.of());
    }

    private static List<Entry> concat(List<Entry> earlier, List<Entry> added) {
        return Stream.concat(earlier.stream(), added.stream()).toList();
    }

    /** Returns null instead of an empty list, which removes the key from the map. */
    private static @Nullable List<Entry> without(List<Entry> all, Entry removed) {
        List<Entry> others = all.stream().filter(entry -> entry != removed).toList();
        return others.isEmpty() ? null : others;
    }
}
