package io.github.semanode.spring;

import io.github.semanode.Hold;
import java.util.List;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** The locks of the {@link Locked} methods that run on the current thread. */
public final class Locks {
    /** The lists begin with the outermost method. The thread identifies a scope that a subtask has only inherited. */
    private record Scope(@Nullable Thread thread, List<HeldLock> held, List<HeldLock> fenced) {}

    private static final ScopedValue<Scope> SCOPE = ScopedValue.newInstance();
    private static final Scope NONE = new Scope(null, List.of(), List.of());

    private Locks() {}

    /**
     * Returns the hold of the innermost method, for {@link Hold#check} and {@link Hold#token}. Do not close it.
     *
     * @throws IllegalStateException if no locked method runs on this thread
     */
    public static Hold current() {
        List<HeldLock> held = held();
        if (held.isEmpty()) {
            throw new IllegalStateException("no @Locked method runs on this thread: call the method through its bean,"
                    + " because a call through \"this\" takes no lock");
        }
        return held.getLast().hold();
    }

    static List<HeldLock> held() {
        return scope().held();
    }

    static List<HeldLock> fenced() {
        return scope().fenced();
    }

    /** Runs the work with further locks. A lock that is fenced already stays so. */
    static @Nullable Object callWith(List<HeldLock> locks, boolean fence, Work work) throws Throwable {
        List<HeldLock> held = append(held(), locks);
        List<HeldLock> fenced = fence ? append(fenced(), locks) : fenced();
        return ScopedValue.where(SCOPE, new Scope(Thread.currentThread(), held, fenced))
                .call(work::call);
    }

    private static List<HeldLock> append(List<HeldLock> outer, List<HeldLock> inner) {
        Stream<HeldLock> others = outer.stream().filter(lock -> !inner.contains(lock));
        return Stream.concat(others, inner.stream()).toList();
    }

    private static Scope scope() {
        Scope scope = SCOPE.orElse(NONE);
        return Thread.currentThread().equals(scope.thread()) ? scope : NONE;
    }
}
