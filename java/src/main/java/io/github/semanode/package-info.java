/**
 * The Java client of Sema, a lock service whose locks are fair and carry fencing tokens. Start with {@link
 * io.github.semanode.Sema}.
 */
@NullMarked
package io.github.semanode;

import org.jspecify.annotations.NullMarked;

// The classes that are not public form four layers. Each uses only those below it.
//
//   Callers      RunningBlock, EnclosingTransaction, ThreadHolds, AsyncCall and Handoff run on the program's threads.
//   Locks        Acquisition, Renewer and Release are the steps in the life of a lock, and Lookup reads one.
//                Session owns them, and Sessions replaces a session that has failed.
//   Retries      Request is the retry policy of all calls. Cluster selects a connection for each try.
//   Transport    Node, Connection, CallStream and UnaryGet carry tries to one node.
//
// The lower three layers are confined to the thread of Loop, and therefore have no locks. Lease and Watchdog are the
// only state that they share with callers.
