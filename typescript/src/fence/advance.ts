import { InvalidRequestError, NotHeldError } from "../errors.js";
import { FENCE_STATE, type HeldLock, type Lock } from "../lock.js";
import { isExclusive } from "../parts.js";
import { identify, isStatementFunction, type StatementFunction, type Transaction } from "./drivers.js";
import { advanceMysql } from "./mysql.js";
import { advancePostgres } from "./postgres.js";
import { advanceStatements } from "./statements.js";

/**
 * Fences a database transaction with an exclusive lock. Call it first in the transaction, and then read and write in
 * that transaction. Data that was read before the call must be read again.
 *
 * It records the lock's token for each of its names in the table `sema_fence`, and locks those rows until the
 * transaction ends. It rejects with a `StaleTokenError` if the table has a higher token. After any error, the caller
 * must roll back. The database alone decides, so a lock that the client has reported as lost may still pass.
 *
 * PostgreSQL ends the session if the transaction is then idle for 10 s, so that a paused holder cannot block the next
 * one. MySQL and MariaDB have no such limit. On those, the call rejects with an `OldSnapshotError` if an earlier read
 * has fixed the transaction's snapshot before another fenced commit.
 *
 * @param tx A `pg` client or a `mysql2` connection with an open transaction. For another data layer on PostgreSQL,
 * pass a function that runs one statement in the transaction, such as `(sql) => tx.execute(sql)`.
 */
export async function advance(tx: Transaction | StatementFunction, lock: Lock): Promise<void> {
  const names = exclusiveNames(lock);
  if (isStatementFunction(tx)) return await advanceStatements(tx, names, lock.token);
  const target = identify(tx);
  if (target.driver === "pg") await advancePostgres(target.client, names, lock.token);
  else await advanceMysql(target.connection, names, lock.token);
}

/** Returns the names of a lock in the order in which the clients of all languages lock their rows. */
function exclusiveNames(lock: Lock): string[] {
  const state = (lock as Partial<HeldLock> | undefined)?.[FENCE_STATE];
  if (!state) {
    throw new InvalidRequestError(
      "fence.advance needs the lock object itself, because a token or a copy such as { token } does not show whether " +
        "the lock is exclusive: use withLock(name, async (lock) => ...), and call fence.advance(tx, lock)",
    );
  }
  if (state.detached) {
    const message = `lock ${JSON.stringify(lock.name)} was detached: finish the transaction before detaching the lock`;
    throw new NotHeldError(message, { lockName: lock.name });
  }
  if (state.released) {
    const message = `lock ${JSON.stringify(lock.name)} was released: finish the transaction before releasing the lock`;
    throw new NotHeldError(message, { lockName: lock.name });
  }
  const shared = state.parts.find((part) => !isExclusive(part));
  if (shared) {
    throw new InvalidRequestError(
      `fence.advance cannot protect lock ${JSON.stringify(shared.name)}, which can have several holders: ` +
        "acquire it without shared and permits, or use a fence for several holders (docs/guides/fencing-shared.md)",
      { lockName: shared.name },
    );
  }
  return state.parts.map(({ name }) => name).sort(compareUtf8);
}

function compareUtf8(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
