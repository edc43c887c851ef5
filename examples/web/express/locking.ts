import pg from "pg";
import { Client, fence, type Lock } from "semanode";

const ttl = 1000 * Number(process.env.LOCK_TTL ?? 10);
const client = new Client();
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, allowExitOnIdle: true });

// Without these listeners, the process can crash when PostgreSQL ends a session.
pool.on("error", console.warn);
pool.on("connect", (db) => db.on("error", console.warn));

/** Locks the names for work whose writes are all fenced. */
export async function locked<T>(names: string[], work: (lock: Lock) => Promise<T>): Promise<T> {
  const [first, ...also] = new Set(names);
  return await client.withLock(first, { also, ttl, wait: 5000, atMost: 60_000 }, async (lock) => {
    const result = await work(lock);
    lock.markDone();
    return result;
  });
}

/** Runs the work in a transaction that begins with the token check. */
export async function fenced<T>(lock: Lock, work: (db: pg.PoolClient) => Promise<T>): Promise<T> {
  const db = await pool.connect();
  try {
    await db.query("BEGIN");
    await fence.advance(db, lock);
    const result = await work(db);
    await db.query("COMMIT");
    return result;
  } catch (error) {
    await db.query("ROLLBACK").catch(console.warn);
    throw error;
  } finally {
    db.release();
  }
}
