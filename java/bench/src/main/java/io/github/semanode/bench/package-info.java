/** The Java clients of {@code make bench}. {@link io.github.semanode.bench.Main} describes the commands. */
@NullMarked
package io.github.semanode.bench;

import org.jspecify.annotations.NullMarked;
