// The fence in PostgreSQL. Its table and statements are those of the Go package fence.

import { messageOf } from "../errors.js";
import type { PgDriver } from "./drivers.js";
import { missingTable, noTransaction, staleToken } from "./errors.js";

/** Creates the table of `advance` in PostgreSQL, unless it exists. Deleting a row makes stale tokens valid again. */
export const postgresSchema: string = `CREATE TABLE IF NOT EXISTS sema_fence (
\tresource text   PRIMARY KEY,
\ttoken    bigint NOT NULL CHECK (token > 0)
)`;

const IDLE_LIMIT = 10_000;
const IDLE_SETTING = "'idle_in_transaction_session_timeout'";

/** The setting in milliseconds. The view pg_settings has that number too, but is much slower to read. */
const CURRENT_IDLE_LIMIT = `CAST(1000 * extract(epoch FROM CAST(current_setting(${IDLE_SETTING}) AS interval)) AS bigint)`;

/** Sets the transaction's idle timeout, unless a lower one is set. A setting of 0 means no limit. */
export const LIMIT_IDLE = `set_config(${IDLE_SETTING},
CAST(LEAST(NULLIF(${CURRENT_IDLE_LIMIT}, 0), ${IDLE_LIMIT}) AS text), true)`;

/** Fails outside a transaction. It takes only the table lock that the upsert takes anyway. */
const REQUIRE_TRANSACTION = "LOCK TABLE sema_fence IN ROW EXCLUSIVE MODE";

/** Locks the row until the transaction ends, even if the WHERE clause is false. */
const ADVANCE = `INSERT INTO sema_fence AS f (resource, token) VALUES ($1, $2)
ON CONFLICT (resource) DO UPDATE SET token = excluded.token
WHERE f.token <= excluded.token`;

const READ_TOKEN = "SELECT token::text FROM sema_fence WHERE resource = $1";

const NO_ACTIVE_TRANSACTION = "25P01";
const UNDEFINED_TABLE = "42P01";

/** Replaces the program's type parsers, which may round a token. */
const AS_TEXT = { getTypeParser: () => String };

/** The clients that have the listeners of `catchDisconnection`. */
const guarded = new WeakSet<PgDriver>();

export async function advancePostgres(client: PgDriver, names: string[], token: bigint): Promise<void> {
  catchDisconnection(client);
  await run(client, `SELECT ${LIMIT_IDLE}`);
  await run(client, REQUIRE_TRANSACTION);
  for (const name of names) {
    const { rowCount } = await run(client, ADVANCE, [name, String(token)]);
    if (rowCount === 1) continue;
    const { rows } = await run(client, READ_TOKEN, [name]);
    const storedToken = BigInt(String(rows[0]?.[0]));
    throw staleToken(name, token, storedToken);
  }
}

async function run(client: PgDriver, text: string, values: string[] = []): ReturnType<PgDriver["query"]> {
  try {
    return await client.query({ text, values, rowMode: "array", types: AS_TEXT });
  } catch (error) {
    const { code } = error as { code?: unknown };
    if (code === NO_ACTIVE_TRANSACTION) throw noTransaction('call client.query("BEGIN") first');
    if (code === UNDEFINED_TABLE) throw missingTable("search_path", "postgresSchema", error);
    throw error;
  }
}

/**
 * Keeps the idle limit from crashing the process. When PostgreSQL ends a session, pg emits an "error" event, and a
 * client that is checked out of a pool has no listener for it. The program's next query still fails. The listeners are
 * removed when the transaction ends, if the version of pg reports that.
 */
function catchDisconnection(client: PgDriver): void {
  if (guarded.has(client)) return;
  let warned = false;
  const onError = (error: unknown) => {
    const handledByProgram = client.listenerCount("error") > 1;
    if (warned || handledByProgram) return;
    warned = true;
    process.emitWarning(`the connection of a fenced transaction has ended: ${messageOf(error)}`, "SemaWarning");
  };
  const onDrain = () => {
    if (client.getTransactionStatus?.() !== "I") return;
    client.off("error", onError);
    client.off("drain", onDrain);
    guarded.delete(client);
  };
  client.on("error", onError);
  client.on("drain", onDrain);
  guarded.add(client);
}
