// Package fence lets a resource reject writes from former lock holders by checking their fencing
// tokens.
//
// A holder can be paused by garbage collection, SIGSTOP or a suspended machine, and the network can
// delay its requests. Its write may then arrive after another client has acquired the lock. No lock
// service can prevent this, but the resource can: fencing tokens ([sema.Info.Token]) only increase,
// so a token lower than the highest one seen belongs to an earlier holder. The idea is Lampson's
// and appears as sequencers in Chubby (Mike Burrows, "The Chubby lock service for loosely-coupled
// distributed systems", 2006, section 2.4). The term fencing token and the argument for it come
// from Martin Kleppmann, "How to do distributed locking" (2016).
//
// # Transactions
//
// Begin the transaction with the token check, and read and write inside it:
//
//	if err := fence.AdvanceLock(ctx, tx, lock.Info()); err != nil {
//		return err
//	}
//
// [AdvanceLock] works with PostgreSQL, MySQL and MariaDB. A read that a write depends on must come
// after the check. Otherwise the previous holder can still write after that read, and its update is lost.
// For a transaction of pgx, GORM or sqlx, use [AdvanceFunc].
//
// # HTTP services
//
// Checking the token first and writing later is not enough, because a newer holder can write in
// between. There are two ways to make the check and the write atomic:
//
//   - If all writes go through one process, use a [Gate]. It delays a request with a higher token
//     until the handlers of lower tokens have returned.
//   - If several processes write to one database, check the token there. [Require] parses it from
//     the request. The handler gets it with [FromContext] and uses it in a conditional statement,
//     or passes it to [Advance] in its transaction.
//
// # Concurrent holders
//
// With a counting semaphore or a shared lock, a lower token may belong to a client that still holds
// the lock. Each holder therefore has a fence ([sema.Info.Fence]): its own token and those of the
// other holders at the time of its grant. The resource stores the newest writer's fence and rejects
// any older holder that is not in it; see [Admit]. For an exclusive lock, the fence is just the
// token.
//
// [SetFence] sends a fence, [FenceFromContext] returns it to handlers, and a [Gate] lets concurrent
// holders write concurrently. For transactions, use [Postgres.AdvanceFence] and [Enter].
//
// # Limitations
//
// A token orders writers but does not authenticate them. Any client that can send a token can send
// a very high one and lock all others out of the resource, so authenticate clients first. All
// writers of a resource must use the same semaphore in the same cluster, because tokens from
// different clusters are not comparable.
//
// See docs/guides/fencing.md for recipes and common mistakes, and docs/guides/fencing-shared.md for concurrent holders.
package fence
