/**
 * Carries calls to the cluster, and retries them.
 *
 * <p>{@code Request} is the retry policy of all calls, and {@code Cluster} selects a connection for each try. {@code
 * Node}, {@code Connection}, {@code CallStream} and {@code UnaryGet} carry tries to one node. These classes are
 * confined to the thread of {@code Loop}, and therefore have no locks.
 *
 * <p>This package is not part of the API, and may change in any release. It uses only {@code internal.config}, {@code
 * internal.runtime}, the generated messages and the exceptions of the API.
 */
@NullMarked
package io.github.semanode.internal.rpc;

import org.jspecify.annotations.NullMarked;
