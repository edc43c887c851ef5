package io.github.semanode.spring;

import io.github.semanode.Hold;
import io.github.semanode.NamedLock;
import io.github.semanode.SemaException;
import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.function.Supplier;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.jspecify.annotations.Nullable;
import org.springframework.aop.support.AopUtils;

/** Holds the lock of a {@link Locked} method while it runs. */
final class LockInterceptor implements MethodInterceptor {
    private final LockedMethods methods;
    private final Supplier<ObservationRegistry> observations;

    LockInterceptor(LockedMethods methods, Supplier<ObservationRegistry> observations) {
        this.methods = methods;
        this.observations = observations;
    }

    @Override
    public @Nullable Object invoke(MethodInvocation call) throws Throwable {
        Class<?> beanClass = AopUtils.getTargetClass(Objects.requireNonNull(call.getThis()));
        LockedMethod method = methods.get(call.getMethod(), beanClass);
        List<String> names = method.names(call.getArguments());

        // The thread would wait for itself if it requested a name of an enclosing method.
        List<HeldLock> locks = new ArrayList<>(Locks.held());
        locks.removeIf(lock -> !lock.hasAnyOf(names));
        List<String> missing = new ArrayList<>(names);
        locks.forEach(lock -> missing.removeAll(lock.names()));
        if (missing.isEmpty()) {
            return proceed(call, method, locks);
        }
        Observation.CheckedCallable<@Nullable Object, Throwable> locked =
                () -> acquireAndProceed(call, method, locks, missing);
        return observation("sema.lock", method).observeChecked(locked);
    }

    private @Nullable Object acquireAndProceed(
            MethodInvocation call, LockedMethod method, List<HeldLock> reentered, List<String> names) throws Throwable {
        NamedLock lock = method.lock(methods.sema(), names);
        try (Hold hold = observation("sema.lock.wait", method).observe(() -> acquire(lock))) {
            List<HeldLock> locks = new ArrayList<>(reentered);
            locks.add(new HeldLock(hold, names, method.atMost(), new ArrayDeque<>()));
            Object result = proceed(call, method, locks);
            hold.markDone(); // an exception would make the caller repeat the work, or roll back its record
            return result;
        }
    }

    private @Nullable Object proceed(MethodInvocation call, LockedMethod method, List<HeldLock> locks)
            throws Throwable {
        List<HeldLock> unfenced = new ArrayList<>(locks);
        unfenced.removeAll(Locks.fenced());
        if (!method.fences() || unfenced.isEmpty()) {
            return Locks.callWith(locks, method.fences(), call::proceed);
        }
        MethodFence fence = methods.fenceOf(method);
        return Locks.callWith(locks, /* fence= */ true, () -> fence.call(unfenced, call::proceed));
    }

    /** A block of {@link NamedLock#call} is interrupted after a loss, which can abort a commit on a virtual thread. */
    private static Hold acquire(NamedLock lock) {
        try {
            return lock.acquire();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new SemaException("cannot acquire " + lock + ": interrupted", e);
        }
    }

    private Observation observation(String name, LockedMethod method) {
        return Observation.createNotStarted(name, observations.get()).lowCardinalityKeyValue("lock", method.label());
    }
}
