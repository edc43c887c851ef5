// The fence in PostgreSQL, through a function of the caller's data layer.
//
// Data layers differ in their placeholders and in how they wrap errors. The statements therefore contain their values
// as hexadecimal and decimal literals, have no "?", ":" or "$", and report every expected failure in their rows.
// Each returns one text column named "value", because some layers need the caller to declare the columns.

import { InvalidRequestError } from "../errors.js";
import type { StatementFunction } from "./drivers.js";
import { missingTable, noTransaction, staleToken } from "./errors.js";
import { LIMIT_IDLE } from "./postgres.js";

const NO_TABLE = "no table";

/** Limits the idle time, and returns the transaction's ID or NO_TABLE. */
const PREPARE = `SELECT
CASE WHEN to_regclass('sema_fence') IS NULL THEN '${NO_TABLE}' ELSE CAST(txid_current() AS text) END AS value
FROM ${LIMIT_IDLE}`;

export async function advanceStatements(run: StatementFunction, names: string[], token: bigint): Promise<void> {
  const transactionId = await prepare(run);
  for (const name of names) {
    const value = await queryValue(run, upsert(name, token, transactionId));
    if (value === undefined) {
      throw noTransaction("begin one, and make the function run its statement in that transaction instead of the pool");
    }
    const storedToken = integer(value);
    if (storedToken !== token) throw staleToken(name, token, storedToken);
  }
}

/** Returns the ID of the transaction. */
async function prepare(run: StatementFunction): Promise<bigint> {
  let value: unknown;
  try {
    value = await queryValue(run, PREPARE);
  } catch (error) {
    if (await isMysql(run)) throw mysqlUnsupported(error);
    throw error;
  }
  if (value === NO_TABLE) throw missingTable("search_path", "postgresSchema");
  return integer(value);
}

/** Returns a statement that locks a name's row and returns the higher token. In another transaction, it does nothing. */
function upsert(name: string, token: bigint, transactionId: bigint): string {
  const hex = Buffer.from(name).toString("hex");
  return `INSERT INTO sema_fence AS f (resource, token)
SELECT convert_from(decode('${hex}', 'hex'), 'UTF8'), ${token} WHERE txid_current() = ${transactionId}
ON CONFLICT (resource) DO UPDATE SET token = GREATEST(f.token, excluded.token)
RETURNING CAST(token AS text) AS value`;
}

/** Returns the value of a statement, if it has a row. The result of `run` may be `rows`, `{ rows }` or `[rows, metadata]`. */
async function queryValue(run: StatementFunction, sql: string): Promise<unknown> {
  const result = await run(sql);
  const rows: unknown = Object(result).rows ?? result;
  if (!Array.isArray(rows)) return undefined;
  const [first] = rows;
  const row = Array.isArray(first) ? first[0] : first;
  return row?.value;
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
    const version = await queryValue(run, "SELECT version() AS value");
    return /^\d/.test(String(version));
  } catch {
    return false; // PostgreSQL rejects all statements after an error, and the caller reports that error
  }
}

function mysqlUnsupported(cause: unknown): InvalidRequestError {
  return new InvalidRequestError(
    "fence.advance accepts a function only for PostgreSQL. In MySQL and MariaDB, it needs the connection's status to " +
      "detect a missing transaction: pass the mysql2 connection that runs the transaction " +
      "(docs/guides/fencing-drivers.md#typescript-with-mysql-and-mariadb)",
    { cause },
  );
}
