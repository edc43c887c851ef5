/**
 * Sema's starter for Spring Boot. {@link io.github.semanode.spring.Locked} runs a method under a lock, and fences its
 * writes to the database. The properties that begin with {@code sema} configure the {@link io.github.semanode.Sema}
 * bean.
 */
@NullMarked
package io.github.semanode.spring;

import org.jspecify.annotations.NullMarked;
