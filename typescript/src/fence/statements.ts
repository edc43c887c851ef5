// The fence in PostgreSQL, through a function of the caller's data layer.
//
// Data layers differ in their placeholders and in how they wrap errors. The statements therefore contain their values
// as hexadecimal and decimal literals, have no "?", ":" or "$", and report every expected failure in their rows.

import { InvalidRequestError } from "../errors.js";
import type { StatementFunction } from "./drivers.js";
import { missingTable, noTransaction, staleToken } from "./errors.js";
import { LIMIT_IDLE } from "./postgres.js";

type Row = Record<string, unknown>;

/** Limits the idle time, and returns the transaction's ID and the table's name, which is null if it is missing. */
const PREPARE = `${LIMIT_IDLE}, CAST(txid_current() AS text) AS txid, CAST(to_regclass('sema_fence') AS text) AS fence`;

export async function advanceStatements(run: StatementFunction, names: string[], token: bigint): Promise<void> {
  const transactionId = await prepare(run);
  for (const name of names) {
    const row = await firstRow(run, upsert(name, token, transactionId));
    if (row?.token === undefined) {
      throw noTransaction("begin one, and make the function run its statement in that transaction instead of the pool");
    }
    const storedToken = integer(row.token);
    if (storedToken !== token) throw staleToken(name, token, storedToken);
  }
}

/** Returns the ID of the transaction. */
async function prepare(run: StatementFunction): Promise<bigint> {
  let row: Row | undefined;
  try {
    row = await firstRow(run, PREPARE);
  } catch (error) {
    if (await isMysql(run)) throw mysqlUnsupported(error);
    throw error;
  }
  const transactionId = integer(row?.txid);
  if (!row?.fence) throw missingTable("postgresSchema");
  return transactionId;
}

/** Returns a statement that locks a name's row and returns the higher token. In another transaction, it does nothing. */
function upsert(name: string, token: bigint, transactionId: bigint): string {
  const hex = Buffer.from(name).toString("hex");
  return `INSERT INTO sema_fence AS f (resource, token)
SELECT convert_from(decode('${hex}', 'hex'), 'UTF8'), ${token} WHERE txid_current() = ${transactionId}
ON CONFLICT (resource) DO UPDATE SET token = GREATEST(f.token, excluded.token)
RETURNING CAST(token AS text) AS token`;
}

/** Runs a statement, whose result may have the form `rows`, `{ rows }` or `[rows, metadata]`. */
async function firstRow(run: StatementFunction, sql: string): Promise<Row | undefined> {
  const result = await run(sql);
  const rows: unknown = Object(result).rows ?? result;
  if (!Array.isArray(rows)) return undefined;
  const [first] = rows;
  return Array.isArray(first) ? first[0] : first;
}

/** Parses a column. It rejects a number, which may have been rounded. */
function integer(value: unknown): bigint {
  if (typeof value === "string" && /^\d+$/.test(value)) return BigInt(value);
  throw new InvalidRequestError(
    "fence.advance cannot read the result of its statement: " +
      "the function must run the statement and return its rows as objects, with unchanged names and values",
  );
}

/** Reports whether the database is MySQL or MariaDB, whose version begins with a digit. */
async function isMysql(run: StatementFunction): Promise<boolean> {
  try {
    const row = await firstRow(run, "SELECT version() AS version");
    return /^\d/.test(String(row?.version));
  } catch {
    return false; // PostgreSQL rejects all statements after an error, and the caller reports that error
  }
}

function mysqlUnsupported(cause: unknown): InvalidRequestError {
  return new InvalidRequestError(
    "fence.advance accepts a function only for PostgreSQL. In MySQL and MariaDB, it needs the connection's status to " +
      "detect a missing transaction: pass the mysql2 connection that runs the transaction",
    { cause },
  );
}
