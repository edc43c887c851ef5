// fence.advance with a real node and real databases. Run it under .ci/with-databases.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import mysqlCallbacks from "mysql2";
import { fence, InvalidRequestError, LockLostError, OldSnapshotError, SemaError, StaleTokenError } from "semanode";
import { startNode } from "semanode/testing";
import { createDatabase, pausePoint, servers } from "./databases.js";
import { eventually, longTTL, timeout } from "./fixtures.js";
import { grant, inTurn, mockNode, TOKEN } from "./mock.js";

const LEVELS = ["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];

let node;
let client;

/** Runs `work` in a transaction, which it commits, or rolls back after an error. */
async function inTransaction(db, work) {
  const tx = await db.begin();
  try {
    await work(tx);
    await tx.query("COMMIT");
  } catch (error) {
    await tx.query("ROLLBACK");
    throw error;
  }
}

const commitToken = (db, lock) => inTransaction(db, (tx) => fence.advance(tx, lock));
const acquire = (name, options) => client.lock(name, { ttl: longTTL, ...options });

/** Ends a lock in the cluster without its holder's knowledge, and acquires one of its names. */
async function takeOver(lock, name = lock.name, options = {}) {
  await client.releaseToken(lock.name, lock.token);
  return await acquire(name, options);
}

/** Adds amounts to accounts. The unsafe order reads the balances before the check. */
function update(db, lock, amounts, { pause = () => {}, checkFirst = true } = {}) {
  return inTransaction(db, async (tx) => {
    if (checkFirst) await fence.advance(tx, lock);
    const balances = {};
    for (const id of Object.keys(amounts)) balances[id] = await db.balance(id, tx);
    await pause();
    if (!checkFirst) await fence.advance(tx, lock);
    for (const id of Object.keys(amounts)) await db.setBalance(id, balances[id] + amounts[id], tx);
  });
}

const sharedCases = {
  async "accepts a first, an equal and a higher token"({ db, name }) {
    const first = await acquire(name);
    await commitToken(db, first);
    await inTransaction(db, async (tx) => {
      await fence.advance(tx, first);
      await fence.advance(tx, first);
    });
    assert.deepEqual(await db.tokens(), { [name]: first.token });
    const second = await takeOver(first);
    await commitToken(db, second);
    assert.deepEqual(await db.tokens(), { [name]: second.token });
  },

  async "rejects a stale token with both tokens and a link to the causes"({ db, name }) {
    const stale = await acquire(name);
    const current = await takeOver(stale);
    await commitToken(db, current);
    const error = await update(db, stale, { 1: 5 }).then(assert.fail, (error) => error);
    assert.ok(error instanceof StaleTokenError && error instanceof LockLostError, error);
    assert.deepEqual({ ...error }, { lockName: name, token: stale.token, storedToken: current.token });
    assert.match(error.message, new RegExp(`^token ${stale.token} of lock "${name}" .* has token ${current.token}\\.`));
    assert.match(error.message, /Another client.*docs\/troubleshooting\.md#stale-tokens$/);
    assert.equal(error.toJSON().storedToken, String(current.token));
    assert.equal(await db.balance(1), 0);
    assert.deepEqual(await db.tokens(), { [name]: current.token });
  },

  async "rejects a multi-lock of which one name is stale"({ db, name }) {
    const stale = await acquire(`${name}/a`, { also: [`${name}/b`] });
    const current = await takeOver(stale, `${name}/b`);
    await commitToken(db, current);
    await assert.rejects(commitToken(db, stale), { name: "StaleTokenError", lockName: `${name}/b` });
    assert.deepEqual(await db.tokens(), { [`${name}/b`]: current.token });
  },

  async "passes a stale token's error to the caller of withLock, although the lock is lost"({ t, db, name }) {
    const result = client.withLock(name, { ttl: 9000 }, async (lock) => {
      await client.revoke(name, lock.token, { grace: longTTL });
      await commitToken(db, await takeOver(lock, name, { wait: 0 }));
      await eventually(t, () => lock.signal.aborted);
      await commitToken(db, lock);
    });
    await assert.rejects(result, StaleTokenError);
  },

  async "accepts a lock that is reported as lost until a successor has used its token"({ db, name }) {
    const closing = node.client();
    const lock = await closing.lock(name);
    await closing.close();
    assert.throws(lock.check, LockLostError);
    await update(db, lock, { 1: 5 });
    assert.equal(await db.balance(1), 5);
  },

  async "loses no update of a holder that pauses between its read and its write"({ db, name }) {
    const [paused, point] = [await acquire(name), pausePoint()];
    const first = update(db, paused, { 1: 1 }, point);
    await point.reached;
    const second = update(db, await takeOver(paused), { 1: 10 });
    await db.untilBlockedOr(second);
    point.resume();
    await Promise.all([first, second]);
    assert.equal(await db.balance(1), 11);
  },

  async "control: a check after the read loses that update, or reports an old snapshot"({ db, name, server }) {
    const [paused, firstPoint, secondPoint] = [await acquire(name), pausePoint(), pausePoint()];
    const first = update(db, paused, { 1: 1 }, { ...firstPoint, checkFirst: false });
    await firstPoint.reached;
    const second = update(db, await takeOver(paused), { 1: 10 }, { ...secondPoint, checkFirst: false });
    await secondPoint.reached;
    firstPoint.resume();
    await first;
    secondPoint.resume();
    if (server.isPostgres) await second;
    else await assert.rejects(second, OldSnapshotError);
    assert.equal(await db.balance(1), server.isPostgres ? 10 : 1);
  },

  async "keeps a paused transfer and a deposit to its second account apart"({ db, name }) {
    const [both, point] = [await acquire(`${name}/1`, { also: [`${name}/2`] }), pausePoint()];
    const transfer = update(db, both, { 1: -3, 2: 3 }, point);
    await point.reached;
    const deposit = update(db, await takeOver(both, `${name}/2`), { 2: 10 });
    await db.untilBlockedOr(deposit);
    point.resume();
    await Promise.all([transfer, deposit]);
    assert.deepEqual([await db.balance(1), await db.balance(2)], [-3, 13]);
  },

  async "shows a transfer the deposit for which its second name had to wait"({ db, name }) {
    const [one, point] = [await acquire(`${name}/2`), pausePoint()];
    const deposit = update(db, one, { 2: 10 }, point);
    await point.reached;
    const both = await takeOver(one, `${name}/1`, { also: [`${name}/2`] });
    const transfer = update(db, both, { 1: -3, 2: 3 });
    await db.untilBlockedOr(transfer);
    point.resume();
    await Promise.all([transfer, deposit]);
    assert.deepEqual([await db.balance(1), await db.balance(2)], [-3, 13]);
  },

  async "checks names in the order of their UTF-8 bytes"({ db, name }) {
    // A locale would put "a" before "B", and UTF-16 would put the emoji before U+FF5E.
    const sorted = ["B", "a", "\uff5e", "\u{1f600}"].map((suffix) => name + suffix);
    const [last, ...others] = sorted.toReversed();
    const stale = await acquire(last, { also: others });
    await client.releaseToken(last, stale.token);
    for (const lockName of sorted.toReversed()) {
      await commitToken(db, await acquire(lockName));
      await assert.rejects(commitToken(db, stale), { name: "StaleTokenError", lockName });
    }
  },

  async "distinguishes all names, whatever the connection's character set"({ db, name, server }) {
    const longest = (end) => name + "é".repeat(200) + end.padStart(112 - name.length, "x");
    const suffixes = ["e", "E", "é", "e\u0301", "e ", "\u{1f600}", "\u{1f601}", "'\\", "? :a $1"];
    const names = [...suffixes.map((suffix) => name + suffix), longest("1"), longest("2")];
    assert.equal(Buffer.byteLength(names.at(-1)), 512);
    const locks = [];
    for (const each of names) locks.push(await acquire(each));
    const tx = await db.connect(server.isPostgres ? {} : { charset: "latin1" });
    await server.begin(tx);
    // The tokens fall, so a name that shared its row with another would be stale.
    for (const lock of locks.toReversed()) await fence.advance(tx, lock);
    await tx.query("COMMIT");
    assert.deepEqual(await db.tokens(), Object.fromEntries(locks.map((lock) => [lock.name, lock.token])));
  },

  async "survives the rollback to a later savepoint"({ db, name }) {
    const lock = await acquire(name);
    await inTransaction(db, async (tx) => {
      await fence.advance(tx, lock);
      await tx.query("SAVEPOINT later");
      await tx.query("ROLLBACK TO SAVEPOINT later");
    });
    assert.deepEqual(await db.tokens(), { [name]: lock.token });
  },

  async "checks again after the rollback to an earlier savepoint"({ db, name }) {
    const lock = await acquire(name);
    await inTransaction(db, async (tx) => {
      await tx.query("SAVEPOINT earlier");
      await fence.advance(tx, lock);
      await tx.query("ROLLBACK TO SAVEPOINT earlier");
      assert.equal(await db.number("SELECT count(*) FROM sema_fence", tx), 0);
      await fence.advance(tx, lock);
      await tx.query("RELEASE SAVEPOINT earlier");
    });
    assert.deepEqual(await db.tokens(), { [name]: lock.token });
  },

  async "accepts a connection of a pool, and rejects the pool"({ db, name, server }) {
    const [lock, pool] = [await acquire(name), db.pool()];
    await assert.rejects(fence.advance(pool, lock), { name: "InvalidRequestError", message: /a pool.*pool\.\w+\(\)/ });
    const tx = await server.checkOut(pool);
    try {
      await server.begin(tx);
      await fence.advance(tx, lock);
      await tx.query("COMMIT");
    } finally {
      tx.release();
    }
    assert.deepEqual(await db.tokens(), { [name]: lock.token });
  },

  async "rejects a connection before and after its transaction"({ db, name, server }) {
    const [lock, tx] = [await acquire(name), await db.connect()];
    const expected = { name: "InvalidRequestError", message: /no open transaction: call \w+\./ };
    await assert.rejects(fence.advance(tx, lock), expected);
    await server.begin(tx);
    await tx.query("COMMIT");
    await assert.rejects(fence.advance(tx, lock), expected);
    assert.deepEqual(await db.tokens(), {});
  },

  async "names the schema if the table is missing"({ db, name, server }) {
    await db.rows("DROP TABLE sema_fence");
    const error = await commitToken(db, await acquire(name)).then(assert.fail, (error) => error);
    assert.ok(error instanceof InvalidRequestError, error);
    assert.match(error.message, server.isPostgres ? /search_path.*one table.*create/ : /database.*one table.*create/);
    assert.match(error.message, server.isPostgres ? /fence\.postgresSchema/ : /fence\.mysqlSchema/);
    assert.match(error.cause.message, /sema_fence/);
  },
};

/** Returns a case in which the next holder reads before its check, and before the last holder commits. */
function earlyRead(level) {
  return async ({ db, name, server }) => {
    const last = await acquire(name);
    await commitToken(db, last);
    const next = await takeOver(last);
    const tx = await db.begin(level);
    await db.balance(2, tx);
    await update(db, last, { 1: 5 });
    const fixesSnapshot = level === "REPEATABLE READ" || (level === "SERIALIZABLE" && server.isPostgres);
    if (fixesSnapshot) {
      await assert.rejects(fence.advance(tx, next), server.isPostgres ? { code: "40001" } : OldSnapshotError);
      await tx.query("ROLLBACK");
      await server.begin(tx, level);
    }
    await fence.advance(tx, next);
    assert.equal(await db.balance(1, tx), 5);
  };
}
for (const level of LEVELS) sharedCases[`fails or reads new data after an early read at ${level}`] = earlyRead(level);

/** Returns a case with tokens that a double cannot distinguish, on a connection with the given options. */
function largeTokens(options) {
  return async ({ t, db, name, server }) => {
    const tokens = [TOKEN - 1n, TOKEN, 2n ** 63n - 1n];
    const grants = tokens.map((token) => (body) => grant(body, { token: String(token) }));
    const mock = (await mockNode(t, { acquire: inTurn(...grants) })).client();
    const [lower, higher, highest] = [await mock.lock(name), await mock.lock(name), await mock.lock(name)];
    const tx = await db.connect(options);
    await server.begin(tx);
    await fence.advance(tx, lower);
    await fence.advance(tx, higher);
    await assert.rejects(fence.advance(tx, lower), { name: "StaleTokenError", token: TOKEN - 1n, storedToken: TOKEN });
    await fence.advance(tx, highest);
    await tx.query("COMMIT");
    assert.deepEqual(await db.tokens(), { [name]: highest.token });
  };
}

function casesForOptions(variants) {
  const title = (variant) => `compares tokens above 2^53 with ${variant}`;
  return Object.fromEntries(Object.entries(variants).map(([key, options]) => [title(key), largeTokens(options)]));
}

const idleTimeout = async (db, tx) => (await db.rows("SHOW idle_in_transaction_session_timeout", tx))[0][0];

const statementsOf = (tx) => (sql) => tx.query(sql);

const postgresCases = {
  async "rejects a function that runs each statement in a transaction of its own"({ db, name }) {
    async function run(sql) {
      const tx = await db.begin();
      const result = await tx.query(sql);
      await tx.query("COMMIT");
      return result;
    }
    await assert.rejects(fence.advance(run, await acquire(name)), /no open transaction/);
    assert.deepEqual(await db.tokens(), {});
  },

  async "rejects a function that does not return the rows unchanged"({ db, name }) {
    const [lock, tx] = [await acquire(name), await db.begin()];
    const functions = [
      () => {},
      async () => [],
      async (text) => (await tx.query(text)).rowCount,
      (text) => tx.query({ text, rowMode: "array" }),
      (text) => tx.query({ text, types: { getTypeParser: () => Number } }),
    ];
    for (const run of functions) await assert.rejects(fence.advance(run, lock), /return its rows/);
  },

  async "passes on the first error of a function"({ db, name }) {
    const tx = await db.begin();
    const run = () => tx.query("SELECT 1 / 0");
    await assert.rejects(fence.advance(run, await acquire(name)), /division by zero/);
  },

  async "rejects an old snapshot through a function, even under the same token"({ db, name }) {
    const lock = await acquire(name);
    await commitToken(db, lock);
    const early = await db.begin("REPEATABLE READ");
    await db.balance(1, early);
    await inTransaction(db, (tx) => fence.advance(statementsOf(tx), lock));
    await assert.rejects(fence.advance(statementsOf(early), lock), { code: "40001" });
  },

  ...casesForOptions({
    "the default options": {},
    "type parsers that return numbers": { types: { getTypeParser: () => Number } },
    "binary results": { binary: true },
  }),

  async "limits the idle time of the transaction only, and keeps a lower limit"({ db, name }) {
    const [lock, tx] = [await acquire(name), await db.connect()];
    const kept = ["8001ms", "9s", "9999ms"];
    const lowered = ["0", "10001ms", "1min", "1h", "24d", "2147483647ms"];
    for (const setting of [...kept, ...lowered]) {
      const limit = kept.includes(setting) ? setting : "10s";
      await tx.query(`SET idle_in_transaction_session_timeout = '${setting}'`);
      await tx.query("BEGIN");
      await fence.advance(tx, lock);
      assert.equal(await idleTimeout(db, tx), limit);
      await tx.query("COMMIT");
      assert.equal(await idleTimeout(db, tx), setting);
    }
  },

  async "lets the next holder pass an idle one, whose process survives"({ t, db, name }) {
    const warn = t.mock.method(process, "emitWarning", () => {});
    const [paused, pool] = [await acquire(name), db.pool()];
    const tx = await pool.connect();
    try {
      const ended = t.mock.fn();
      tx.on("end", ended);
      await tx.query("BEGIN");
      await fence.advance(tx, paused);
      await db.setBalance(1, 1, tx);
      await tx.query("SET LOCAL idle_in_transaction_session_timeout = 50");
      await update(db, await takeOver(paused), { 1: 10 });
      await eventually(t, () => ended.mock.callCount() > 0);
      await assert.rejects(tx.query("COMMIT"));
    } finally {
      tx.release();
    }
    assert.equal(await db.balance(1, pool), 10);
    assert.equal(warn.mock.callCount(), 1);
    assert.match(warn.mock.calls[0].arguments[0], /fenced transaction has ended: .*idle-in-transaction timeout/);
  },

  async "listens for errors from before it sets the limit until the transaction ends"({ db, name }) {
    const [lock, tx] = [await acquire(name), await db.begin()];
    const advanced = fence.advance(tx, lock);
    assert.equal(tx.listenerCount("error"), 1);
    await advanced;
    await fence.advance(tx, lock);
    assert.equal(tx.listenerCount("error"), 1);
    await tx.query("COMMIT");
    assert.deepEqual(tx.eventNames(), []);
  },
};

const mysqlCases = {
  async "rejects a function with the reason"({ db, name }) {
    const lock = await acquire(name);
    const expected = { name: "InvalidRequestError", message: /only for PostgreSQL.*pass the mysql2 connection/ };
    await assert.rejects(fence.advance(statementsOf(await db.begin()), lock), expected);
    await assert.rejects(fence.advance(statementsOf(db.pool()), lock), expected);
  },

  ...casesForOptions({
    "the default options": {},
    rowsAsArray: { rowsAsArray: true },
    nestTables: { nestTables: true },
    "a separator for nestTables": { nestTables: "_" },
    supportBigNumbers: { supportBigNumbers: true },
    bigNumberStrings: { supportBigNumbers: true, bigNumberStrings: true },
    namedPlaceholders: { namedPlaceholders: true },
    "a typeCast function": { typeCast: (field) => Number(field.string()) },
    "no typeCast": { typeCast: false },
    disableEval: { disableEval: true },
    "no FOUND_ROWS flag": { flags: ["-FOUND_ROWS"] },
  }),

  async "accepts a callback connection and its promise wrapper, and rejects a callback pool"({ db, name }) {
    const lock = await acquire(name);
    const [connection, pool] = [mysqlCallbacks.createConnection(db.url), mysqlCallbacks.createPool(db.url)];
    db.onEnd(() => Promise.all([connection.promise().end(), pool.promise().end()]));
    await assert.rejects(fence.advance(pool, lock), { name: "InvalidRequestError", message: /a pool/ });
    await connection.promise().beginTransaction();
    await fence.advance(connection, lock);
    await fence.advance(connection.promise(), lock);
    await connection.promise().commit();
    assert.deepEqual(await db.tokens(), { [name]: lock.token });
  },

  async "begins the transaction of a connection without autocommit"({ db, name }) {
    const [lock, tx] = [await acquire(name), await db.connect()];
    await tx.query("SET autocommit = 0");
    await fence.advance(tx, lock);
    assert.deepEqual(await db.tokens(), {});
    await tx.commit();
    assert.deepEqual(await db.tokens(), { [name]: lock.token });
  },

  async "accepts an early read if no fenced commit has followed it"({ db, name }) {
    const lock = await acquire(name);
    await update(db, lock, { 1: 1 }, { checkFirst: false });
    await update(db, lock, { 1: 1 }, { checkFirst: false });
    assert.equal(await db.balance(1), 2);
  },

  async "reports an old snapshot under the same token, which is no loss of the lock"({ db, name }) {
    const lock = await acquire(name);
    await commitToken(db, lock);
    const pause = () => update(db, lock, { 1: 1 });
    const error = await update(db, lock, { 1: 10 }, { pause, checkFirst: false }).then(assert.fail, (error) => error);
    assert.ok(error instanceof OldSnapshotError && !(error instanceof LockLostError), error);
    assert.match(error.message, /roll back and retry/);
  },

  async "names a paused holder as the cause of a lock wait timeout"({ db, name }) {
    const paused = await acquire(name);
    await fence.advance(await db.begin(), paused);
    const tx = await db.begin();
    await tx.query("SET innodb_lock_wait_timeout = 1");
    const error = await fence.advance(tx, await takeOver(paused)).then(assert.fail, (error) => error);
    assert.ok(error instanceof SemaError && !(error instanceof LockLostError), error);
    assert.match(error.message, /earlier holder is paused/);
    assert.equal(error.cause.errno, 1205);
  },
};

describe("fence.advance", { concurrency: true, timeout: 5 * timeout }, () => {
  before(async () => {
    node = await startNode();
    client = node.client();
  });
  after(() => node?.stop());

  for (const server of servers) {
    describe(`with ${server.name}`, { concurrency: 1, skip: server.skip }, () => {
      const cases = { ...sharedCases, ...(server.isPostgres ? postgresCases : mysqlCases) };
      for (const [i, [title, run]] of Object.entries(cases).entries()) {
        it(title, { timeout }, async (t) => {
          await run({ t, server, db: await createDatabase(t, server), name: `${server.name}/${i}/` });
        });
      }
    });
  }

  describe("before it contacts the database", () => {
    const contacted = new Error("the database was contacted");
    const tx = { query: () => Promise.reject(contacted), escapeIdentifier() {}, on() {} };
    const invalid = (message) => ({ name: "InvalidRequestError", message });

    for (const [i, mode] of [{ shared: true }, { permits: 2 }, { permits: 3, weight: 2 }].entries()) {
      it(`rejects a name with ${JSON.stringify(mode)}`, async () => {
        await assert.rejects(fence.advance(tx, await acquire(`several/${i}`, mode)), invalid(/several holders/));
        const multi = await acquire(`exclusive/${i}`, { also: [{ name: `part/${i}`, ...mode }] });
        await assert.rejects(fence.advance(tx, multi), { ...invalid(/several holders/), lockName: `part/${i}` });
      });
    }

    for (const [i, mode] of [{ permits: 1 }, { permits: 3, weight: 3 }, { shared: false }].entries()) {
      it(`treats a name with ${JSON.stringify(mode)} as exclusive`, async () => {
        await assert.rejects(fence.advance(tx, await acquire(`single/${i}`, mode)), contacted);
      });
    }

    it("rejects a token and a copy of a lock", async () => {
      const lock = await acquire("copied");
      for (const copy of [lock.token, { token: lock.token }, { ...lock }, null, undefined]) {
        await assert.rejects(fence.advance(tx, copy), invalid(/needs the lock object itself/));
      }
    });

    it("rejects a released lock", async () => {
      const lock = await client.withLock("released", (lock) => lock);
      await assert.rejects(fence.advance(tx, lock), { name: "NotHeldError", lockName: "released" });
    });

    it("rejects other objects than connections", async () => {
      const lock = await acquire("unknown");
      for (const other of [undefined, null, "postgresql://", {}, { query: tx.query }]) {
        await assert.rejects(fence.advance(other, lock), invalid(/pass the pg client or the mysql2 connection/));
      }
      await assert.rejects(fence.advance(Promise.resolve(tx), lock), invalid(/await it/));
    });
  });
});

describe("the schemas", () => {
  for (const [name, file, schema] of [
    ["Schema", "postgres.go", fence.postgresSchema],
    ["MySQLSchema", "mysql.go", fence.mysqlSchema],
  ]) {
    it(`equal Go's ${name}`, () => {
      const source = readFileSync(new URL(`../../fence/${file}`, import.meta.url), "utf8");
      assert.equal(schema, new RegExp(`\\b${name} = \`([^\`]*)\``).exec(source)[1]);
    });
  }
});
