// Temporary databases on the servers of .ci/with-databases, behind one interface for pg and mysql2.
import { randomBytes } from "node:crypto";
import mysql from "mysql2/promise";
import pg from "pg";
import { fence } from "semanode";
import { eventually } from "./fixtures.js";

const postgres = {
  schema: fence.postgresSchema,
  createPool: (url) => new pg.Pool({ connectionString: url }),
  checkOut: (pool) => pool.connect(),
  async connect(url, options) {
    const client = new pg.Client({ connectionString: url, ...options });
    await client.connect();
    return client;
  },
  rows: async (tx, text) => (await tx.query({ text, rowMode: "array" })).rows,
  begin: (tx, level) => tx.query(level ? `BEGIN ISOLATION LEVEL ${level}` : "BEGIN"),
  readFence: "SELECT resource, token FROM sema_fence",
  countBlocked: "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'",
  dropDatabase: (name) => `DROP DATABASE ${name} WITH (FORCE)`,
};

const mysqlFamily = {
  schema: fence.mysqlSchema,
  createPool: (uri) => mysql.createPool({ uri }),
  checkOut: (pool) => pool.getConnection(),
  connect: (uri, options) => mysql.createConnection({ uri, ...options }),
  async rows(tx, sql) {
    const [result] = await tx.query({ sql, rowsAsArray: true });
    return Array.isArray(result) ? result : [];
  },
  async begin(tx, level) {
    if (level) await tx.query(`SET TRANSACTION ISOLATION LEVEL ${level}`);
    await tx.query("BEGIN");
  },
  readFence: "SELECT resource, CAST(token AS CHAR) FROM sema_fence",
  // Unlike this list, innodb_trx is cached for as long as it is polled.
  countBlocked: `SELECT count(*) FROM information_schema.processlist
    WHERE db = database() AND info LIKE 'INSERT INTO sema_fence%'`,
  dropDatabase: (name) => `DROP DATABASE ${name}`,
};

function server(name, variable, dialect) {
  const url = process.env[variable];
  return { name, url, skip: !url && `${variable} is not set`, isPostgres: dialect === postgres, ...dialect };
}

export const servers = [
  server("PostgreSQL", "SEMA_TEST_POSTGRES", postgres),
  server("MySQL", "SEMA_TEST_MYSQL", mysqlFamily),
  server("MariaDB", "SEMA_TEST_MARIADB", mysqlFamily),
];

/** Creates a database with the fence's table and two empty accounts. It is dropped after the test. */
export async function createDatabase(t, server) {
  const name = `sema_ts_${randomBytes(8).toString("hex")}`;
  const url = String(new URL(name, server.url));
  const root = await server.connect(server.url);
  const closers = [];
  await root.query(`CREATE DATABASE ${name}`);
  t.after(async () => {
    // A connection that waits for a row can close only together with the one that has locked it.
    await Promise.all(closers.map((close) => close()));
    await root.query(server.dropDatabase(name));
    await root.end();
  });
  const db = {
    url,
    /** Runs `close` before the database is dropped. */
    onEnd: (close) => closers.push(close),
    async connect(options) {
      const connection = await server.connect(url, options);
      db.onEnd(() => connection.end());
      return connection;
    },
    pool() {
      const pool = server.createPool(url);
      pool.on("error", () => {}); // end() resolves before the connections have closed
      db.onEnd(() => pool.end());
      return pool;
    },
    /** Returns a new connection with an open transaction. */
    async begin(level) {
      const tx = await db.connect();
      await server.begin(tx, level);
      return tx;
    },
    rows: (sql, tx = observer) => server.rows(tx, sql),
    number: async (sql, tx) => Number((await db.rows(sql, tx))[0][0]),
    balance: (id, tx) => db.number(`SELECT balance FROM account WHERE id = ${id}`, tx),
    setBalance: (id, balance, tx) => db.rows(`UPDATE account SET balance = ${balance} WHERE id = ${id}`, tx),
    /** Returns the committed token of each name. */
    async tokens() {
      const rows = await db.rows(server.readFence);
      return Object.fromEntries(rows.map(([resource, token]) => [String(resource), BigInt(token)]));
    },
    /** Waits until a transaction waits for a row of sema_fence, or until `task` has ended. */
    async untilBlockedOr(task) {
      let ended = false;
      const finish = () => {
        ended = true;
      };
      task.then(finish, finish);
      await eventually(t, async () => ended || (await db.number(server.countBlocked)) > 0);
    },
  };
  const observer = await db.connect();
  await db.rows(server.schema);
  await db.rows("CREATE TABLE account (id integer PRIMARY KEY, balance bigint NOT NULL)");
  await db.rows("INSERT INTO account VALUES (1, 0), (2, 0)");
  return db;
}

/** A point at which one task stops until the test lets it continue. */
export function pausePoint() {
  const arrival = Promise.withResolvers();
  const resumption = Promise.withResolvers();
  const pause = () => {
    arrival.resolve();
    return resumption.promise;
  };
  return { reached: arrival.promise, resume: resumption.resolve, pause };
}
