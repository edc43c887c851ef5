/**
 * The Java client of Sema, a lock service whose locks are fair and carry fencing tokens. Start with {@link
 * io.github.semanode.Sema}.
 *
 * <h2>Coming from Curator or Redisson</h2>
 *
 * <p>Every lock of this client is fair and has a fencing token, and each has its own TTL instead of a session. Unless
 * another class is named, the equivalents are methods of {@link io.github.semanode.NamedLock}.
 *
 * <ul>
 *   <li>Curator's {@code InterProcessMutex}, and Redisson's {@code getLock} and {@code getFairLock}: use
 *       {@code asLock()}.
 *   <li>{@code InterProcessSemaphoreMutex} and {@code getNonReentrantLock}: use {@code acquire()}, {@code run} or
 *       {@code call}.
 *   <li>{@code InterProcessReadWriteLock} and {@code getReadWriteLock}: use {@code shared().asLock()} to read, and
 *       {@code asLock()} of the same name to write.
 *   <li>{@code InterProcessSemaphoreV2} and {@code getPermitExpirableSemaphore}: use {@code permits(n)}, which each
 *       holder states.
 *   <li>{@code InterProcessMultiLock} and {@code getMultiLock}: use {@code also(...).asLock()}.
 *   <li>{@code LeaderSelector} with {@code autoRequeue}, and {@code LeaderLatch}: use {@code campaign}.
 *   <li>{@code lockAsync} with a thread ID: use {@code callAsync}.
 *   <li>{@code getFencedLock}: use {@code Hold.token()}.
 *   <li>The session timeout and {@code lockWatchdogTimeout}: use {@code ttl}.
 *   <li>{@code leaseTime}: set both {@code atMost} and {@code ttl} to it. The holder is notified after {@code atMost},
 *       and a lock that is not released is free at most one TTL later.
 *   <li>{@code leaseTime} without an unlock, as a throttle: use {@code atLeast(time).tryAcquire()}, and close the
 *       hold.
 *   <li>{@code isOwnedByCurrentThread} and {@code isHeldByCurrentThread}: use
 *       {@code SemaLock.isHeldByCurrentThread()}.
 *   <li>{@code getLeader} and {@code isLocked}: use {@code Sema.get(name)}.
 *   <li>{@code ConnectionStateListener}: use {@code Hold.onLost}, or the interrupt of a block.
 * </ul>
 */
@NullMarked
package io.github.semanode;

import org.jspecify.annotations.NullMarked;

// The client has five layers. Each uses only those below it. The first two are the classes of this package that are not
// public.
//
//   Callers           RunningBlock, EnclosingTransaction, KeptLock, ThreadHolds, AsyncCall and Handoff run on the
//                     program's threads.
//   Locks             Acquisition, Renewer and Release are the steps in the life of a lock, and Lookup reads one.
//                     Session owns them, and Sessions replaces a session that has failed.
//   internal.rpc      Retries, the choice of a node, and the connections.
//   internal.config   Endpoints, the access token and TLS.
//   internal.runtime  Threads, time and logging.
//
// The classes of Locks and of internal.rpc are confined to the thread of Loop, and therefore have no locks. Lease and
// Watchdog are the only state that they share with callers.
