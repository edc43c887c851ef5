// The fence in MySQL and MariaDB. Its table and protocol are those of the Go package fence.
//
// The statements contain their values as hexadecimal and decimal literals. They therefore depend on neither the
// connection's character set nor its placeholder syntax.

import { OldSnapshotError, SemaError } from "../errors.js";
import type { MysqlDriver } from "./drivers.js";
import { missingTable, noTransaction, staleToken } from "./errors.js";

/**
 * Creates the table of `advance` in MySQL or MariaDB, unless it exists. Deleting a row makes stale tokens valid again.
 */
export const mysqlSchema: string = `CREATE TABLE IF NOT EXISTS sema_fence (
\tresource VARBINARY(512) PRIMARY KEY,
\ttoken    BIGINT NOT NULL CHECK (token > 0),
\tversion  BIGINT NOT NULL DEFAULT 0
) ENGINE = InnoDB`;

// The flags of the server status.
const IN_TRANSACTION = 1;
const AUTOCOMMIT = 2;

const NO_SUCH_TABLE = 1146;
const LOCK_WAIT_TIMEOUT = 1205;

/** Overrides the connection's options, which may reshape a row or round a token. */
const ROWS_OF_BIGINTS = {
  rowsAsArray: true,
  nestTables: false,
  typeCast: (field: { string(encoding: string): string }) => BigInt(field.string("ascii")),
};

export async function advanceMysql(connection: MysqlDriver, names: string[], token: bigint): Promise<void> {
  await requireTransaction(connection);
  const rows = names.map((name) => new Row(connection, name));
  // The first plain read fixes the snapshot, so it must wait until no other holder can commit under any of the names.
  for (const row of rows) await row.lock(token);
  for (const row of rows) await row.checkSnapshot();
  for (const row of rows) await row.advance(token);
}

async function requireTransaction(connection: MysqlDriver): Promise<void> {
  const [result] = await connection.query({ sql: "DO 0" });
  const { serverStatus } = result as { serverStatus: number };
  const open = (serverStatus & IN_TRANSACTION) !== 0;
  const beginsImplicitly = (serverStatus & AUTOCOMMIT) === 0;
  if (!open && !beginsImplicitly) throw noTransaction("call connection.beginTransaction() first");
}

/** The row of one name in sema_fence. */
class Row {
  readonly #connection: MysqlDriver;
  readonly #name: string;
  readonly #key: string;
  /** The newest committed version, once the row is locked. */
  #version: bigint | undefined;

  constructor(connection: MysqlDriver, name: string) {
    this.#connection = connection;
    this.#name = name;
    this.#key = `X'${Buffer.from(name).toString("hex")}'`;
  }

  /** Locks the row and compares its token. It leaves an existing row unchanged, or else every snapshot would show it. */
  async lock(token: bigint): Promise<void> {
    await this.#run(
      `INSERT INTO sema_fence (resource, token) VALUES (${this.#key}, ${token}) ON DUPLICATE KEY UPDATE token = token`,
    );
    const rows = await this.#run(`SELECT token, version FROM sema_fence WHERE resource = ${this.#key} FOR UPDATE`);
    const [[storedToken, version]] = rows as [[bigint, bigint]];
    if (storedToken > token) throw staleToken(this.#name, token, storedToken);
    this.#version = version;
  }

  /** Throws unless the transaction's plain reads see the last fenced commit. */
  async checkSnapshot(): Promise<void> {
    const rows = await this.#run(`SELECT version FROM sema_fence WHERE resource = ${this.#key}`);
    const [visible] = rows as [bigint][];
    if (visible && visible[0] === this.#version) return;
    throw new OldSnapshotError(
      `the transaction's snapshot is older than the last commit under lock ${JSON.stringify(this.#name)}, so its reads ` +
        "would be stale: roll back and retry, with fence.advance as the first statement of the transaction",
      { lockName: this.#name },
    );
  }

  async advance(token: bigint): Promise<void> {
    await this.#run(`UPDATE sema_fence SET token = ${token}, version = version + 1 WHERE resource = ${this.#key}`);
  }

  async #run(sql: string): Promise<unknown> {
    try {
      const [result] = await this.#connection.query({ sql, ...ROWS_OF_BIGINTS });
      return result;
    } catch (error) {
      const { errno } = error as { errno?: unknown };
      if (errno === NO_SUCH_TABLE) throw missingTable("database", "mysqlSchema", error);
      if (errno === LOCK_WAIT_TIMEOUT) throw lockWaitTimeout(this.#name, error);
      throw error;
    }
  }
}

function lockWaitTimeout(lockName: string, cause: unknown): SemaError {
  return new SemaError(
    `fence.advance timed out waiting for the row of lock ${JSON.stringify(lockName)} in sema_fence, probably because ` +
      "an earlier holder is paused in its transaction: roll back and retry, and end that holder's session if it " +
      "stays in information_schema.innodb_trx",
    { lockName, cause },
  );
}
