// Recognizes the objects of pg and mysql2 by their shape, so that the package depends on neither.

import { InvalidRequestError } from "../errors.js";

/** A `Client` or `PoolClient` of `pg`. */
export interface PgClient {
  query(text: string): Promise<unknown>;
  escapeIdentifier(text: string): string;
}

/** A connection or pool connection of `mysql2/promise` or `mysql2`. */
export interface MysqlConnection {
  query(sql: string): unknown;
  escapeId(text: string): string;
  /** Only a pool has this method. */
  getConnection?: never;
}

/** A database connection with an open transaction. */
export type Transaction = PgClient | MysqlConnection;

/**
 * Runs one statement without parameters in the caller's PostgreSQL transaction. It resolves with `rows`, `{ rows }` or
 * `[rows, metadata]`, where each row is an object. Every statement has one text column, named `value`.
 */
export type StatementFunction = (sql: string) => PromiseLike<unknown>;

/** The members of a `pg` client that the fence uses. */
export interface PgDriver {
  query(config: object): Promise<{ rowCount: number | null; rows: unknown[][] }>;
  on(event: "error" | "drain", listener: (error: unknown) => void): unknown;
  off(event: "error" | "drain", listener: (error: unknown) => void): unknown;
  listenerCount(event: "error"): number;
  /** Older versions of `pg` lack it. */
  getTransactionStatus?(): string | null;
}

/** The members of a `mysql2/promise` connection that the fence uses. */
export interface MysqlDriver {
  query(options: object): Promise<[result: unknown, fields: unknown]>;
}

type Target = { driver: "pg"; client: PgDriver } | { driver: "mysql2"; connection: MysqlDriver };

/** Reports whether `tx` is a function, other than the callable transaction objects of Knex and postgres.js. */
export function isStatementFunction(tx: unknown): tx is StatementFunction {
  return typeof tx === "function" && !("raw" in tx) && !("unsafe" in tx);
}

/** Returns the driver of a connection, or throws if `tx` is not a single connection of a supported driver. */
export function identify(tx: unknown): Target {
  const object = Object(tx);
  if (hasMethods(object, "getConnection", "query")) throw poolError("pool.getConnection()");
  if (hasMethods(object, "connect") && "totalCount" in object) throw poolError("pool.connect()");
  if (hasMethods(object, "query", "escapeIdentifier", "on")) return { driver: "pg", client: object };
  if (isMysqlCallbackConnection(object)) return { driver: "mysql2", connection: object.promise() };
  if (isMysqlCallbackConnection(object.connection) && hasMethods(object, "query")) {
    return { driver: "mysql2", connection: object };
  }
  if (hasMethods(object, "then")) {
    throw new InvalidRequestError("fence.advance was given a promise instead of a connection: await it first");
  }
  throw new InvalidRequestError(
    "fence.advance does not recognize its first argument: pass the pg client or the mysql2 connection that runs the " +
      "transaction, or a function that runs one statement in it (docs/guides/fencing-drivers.md#typescript)",
  );
}

function isMysqlCallbackConnection(value: unknown): boolean {
  return hasMethods(Object(value), "query", "beginTransaction", "promise");
}

function hasMethods(object: Record<string, unknown>, ...names: string[]): boolean {
  return names.every((name) => typeof object[name] === "function");
}

function poolError(checkout: string): InvalidRequestError {
  return new InvalidRequestError(
    "fence.advance cannot use a pool, whose queries run on different connections: " +
      `get a connection with ${checkout}, begin a transaction on it, and pass that connection`,
  );
}
