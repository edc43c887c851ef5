package io.github.semanode.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Runs a bean's method under an exclusive lock, and fences what its thread writes through a DataSource bean.
 *
 * <pre>{@code
 * @Locked("account/#{#id}")
 * @Transactional
 * public void deposit(long id, long amount) { ... }
 * }</pre>
 *
 * <p>The annotation puts no transaction around the method. It stores the lock's token in the table {@code sema_fence}
 * before the method runs, and checks it at the start of each writing transaction and with each statement outside a
 * transaction. If a later holder has stored its token, the check throws a {@link
 * io.github.semanode.StaleTokenException}. A read-only transaction is not checked, but a router selects its pool as for
 * a writing one, so that it does not read from a replica.
 *
 * <p>The lock is released after the method's own transaction, or when the caller's writing transaction ends. A loss
 * neither interrupts the method nor fails it after it has returned, so long work should call {@code
 * Locks.current().check()} before each step. A method can call another that has some or all of its names.
 *
 * <p>As with {@code @Transactional}, a call through {@code this} takes no lock. The application does not start if the
 * method is private, final or static, or if it returns a future, a stream or a reactive type, whose work would outlive
 * the lock. An {@code @Async} method may return a future that it has completed.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
public @interface Locked {
    /**
     * Templates for the lock's names, such as {@code "${app.prefix}account/#{#id}"}. Several names form one multi-lock.
     *
     * <p>Each SpEL expression must yield a string that is not empty, an integer, a UUID, a {@code LocalDate}, a {@code
     * YearMonth} or an enum. A collection of such keys yields one name for each. With any other value, or without a
     * name, the call throws an {@link IllegalArgumentException} before it takes the lock.
     */
    String[] value();

    /** Whether the lock protects data in the database. Turn it off for a lock around a call to another service. */
    boolean fence() default true;

    /** How long other clients must wait if this process dies, such as {@code "10s"}. */
    String ttl() default "${sema.ttl:" + SemaProperties.TTL + "}";

    /** How long a call waits for the lock before it throws a {@link io.github.semanode.LockHeldException}. */
    String waitLimit() default "${sema.wait-limit:" + SemaProperties.WAIT_LIMIT + "}";

    /**
     * The maximum hold time, after which the lock is no longer renewed. PostgreSQL ends a fenced transaction that is
     * idle for this long, or for 10 s if that is longer.
     */
    String atMost() default "${sema.at-most:" + SemaProperties.AT_MOST + "}";
}
