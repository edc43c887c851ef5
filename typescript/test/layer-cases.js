// The tests that every data layer must pass, with its calls from docs/guides/fencing-drivers.md.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { fence } from "semanode";
import { startNode } from "semanode/testing";
import { createDatabase, pausePoint, servers } from "./databases.js";
import { longTTL, timeout } from "./fixtures.js";
import { grant, inTurn, mockNode, TOKEN } from "./mock.js";

export const server = servers.find(({ isPostgres }) => isPostgres);
export const guide = readFileSync(new URL("../../docs/guides/fencing-drivers.md", import.meta.url), "utf8");

/** Runs the body of a function with the given variables. */
export function evaluate(body, variables) {
  return new Function(...Object.keys(variables), body)(...Object.values(variables));
}

/** Returns the calls in a layer's row of the guide. `variables.db` is the layer's pool. */
export function documentedCalls(title, variables) {
  const row = guide.split("\n").find((line) => line.startsWith(`| ${title} |`));
  const [, transactionCode, , runCode] = row.split("`");
  const transaction = (work) => evaluate(`return ${transactionCode}`, { ...variables, work });
  const statementsOf = (tx) => evaluate(`return ${runCode}`, { ...variables, tx });
  const fenced = (lock, work = () => {}) =>
    transaction(async (tx) => {
      await fence.advance(statementsOf(tx), lock);
      await work(statementsOf(tx));
    });
  return { transaction, statementsOf, fenced };
}

const SHORTEN_IDLE_LIMIT = "SELECT set_config('idle_in_transaction_session_timeout', '50', true) AS value";
const setBalance = (balance) => `UPDATE account SET balance = ${balance} WHERE id = 1 RETURNING '' AS value`;
const invalid = (message) => ({ name: "InvalidRequestError", message });

/** Blocks the event loop until no fenced transaction is open. */
function freeze(db) {
  const program = fileURLToPath(new URL("programs/await-fence.js", import.meta.url));
  execFileSync(process.execPath, [program, db.url], { timeout });
}

/** Returns a case in which a holder continues after PostgreSQL has ended its session. */
function pausedHolder({ frozen, writesLate }) {
  return async ({ db, fenced, lock, takeOver }) => {
    const successor = await takeOver();
    const point = pausePoint();
    async function pauseAndWrite(run) {
      if (!writesLate) await run(setBalance("balance + 1"));
      await run(SHORTEN_IDLE_LIMIT);
      const resumed = point.pause();
      if (frozen) freeze(db);
      else await resumed;
      if (writesLate) await run(setBalance("balance + 1"));
    }
    // Some layers reject the transaction while its function is still running.
    let work;
    const transaction = fenced(lock, (run) => {
      work = pauseAndWrite(run);
      return work;
    });
    await Promise.race([point.reached, transaction]);
    // After a freeze, the pool may still hand out the closed connection, so the successor cannot share it.
    if (frozen) await db.setBalance(1, "balance + 10");
    else await fenced(successor, (run) => run(setBalance("balance + 10")));
    point.resume();
    await Promise.allSettled([work]);
    await assert.rejects(transaction);
    assert.equal(await db.balance(1), 10);
  };
}

const cases = {
  async "accepts a first, a higher and an equal token, and rejects a lower one"({ t, db, fenced }) {
    const grants = [TOKEN - 1n, TOKEN].map((token) => (body) => grant(body, { token: String(token) }));
    const mock = (await mockNode(t, { acquire: inTurn(...grants) })).client();
    const [lower, higher] = [await mock.lock("a"), await mock.lock("a")];
    for (const lock of [lower, higher, higher]) await fenced(lock);
    await assert.rejects(fenced(lower), { name: "StaleTokenError", token: TOKEN - 1n, storedToken: TOKEN });
    assert.deepEqual(await db.tokens(), { a: TOKEN });
  },

  async "stores every name of a multi-lock unchanged"({ db, client, fenced }) {
    const names = ["? ?? \\?", ":x :y:", "$1 $x $$", "it's; --", '"\\', "é\u{1f600}"];
    const lock = await client.lock(names[0], { also: names.slice(1) });
    await fenced(lock);
    assert.deepEqual(await db.tokens(), Object.fromEntries(names.map((name) => [name, lock.token])));
  },

  async "rejects the pool"({ db, lock, onPool }) {
    await assert.rejects(fence.advance(onPool, lock), invalid(/no open transaction/));
    assert.deepEqual(await db.tokens(), {});
  },

  async "rejects the transaction object with the fix"({ lock, transaction }) {
    const result = transaction((tx) => fence.advance(tx, lock));
    await assert.rejects(result, invalid(/a function that runs one statement/));
  },

  async "names the schema if the table is missing"({ db, lock, fenced }) {
    await db.rows("DROP TABLE sema_fence");
    await assert.rejects(fenced(lock), invalid(/search_path.*one table.*fence\.postgresSchema/));
  },

  async "limits the idle time"({ lock, fenced }) {
    await fenced(lock, async (run) => {
      const result = await run("SELECT current_setting('idle_in_transaction_session_timeout') AS value");
      assert.match(JSON.stringify(result.rows ?? result[0]), /"10s"/);
    });
  },

  async "makes the next holder wait for the commit"({ db, lock, fenced, takeOver }) {
    const successor = await takeOver();
    await fenced(lock);
    let next;
    await fenced(lock, async (run) => {
      next = fenced(successor, (run) => run(setBalance("balance + 10")));
      await db.untilBlockedOr(next);
      await run(setBalance(1));
    });
    await next;
    assert.equal(await db.balance(1), 11);
  },

  "rejects a write after a wait beyond the idle limit": pausedHolder({ frozen: false, writesLate: true }),
  "rejects a write after a freeze beyond the idle limit": pausedHolder({ frozen: true, writesLate: true }),
  "rejects a commit after a wait beyond the idle limit": pausedHolder({ frozen: false, writesLate: false }),
  "rejects a commit after a freeze beyond the idle limit": pausedHolder({ frozen: true, writesLate: false }),
};

/**
 * Tests a layer. `open(url)` returns its pool as `db`, `close`, and any other variables of its row in the guide. It also
 * returns `onPool` if the pool cannot take the place of `tx` in that row.
 */
export function describeLayer(title, open, ownCases = {}) {
  describe(`fence.advance with ${title}`, { skip: server.skip }, () => {
    let node;
    let client;
    before(async () => {
      node = await startNode();
      client = node.client();
    });
    after(() => node?.stop());

    for (const [name, run] of Object.entries({ ...cases, ...ownCases })) {
      it(name, { timeout }, async (t) => {
        const db = await createDatabase(t, server);
        const layer = await open(db.url);
        db.onEnd(layer.close);
        const calls = documentedCalls(title, layer);
        const onPool = layer.onPool ?? calls.statementsOf(layer.db);
        const lock = await client.lock(name, { ttl: longTTL });
        async function takeOver() {
          await client.releaseToken(name, lock.token);
          return await client.lock(name, { ttl: longTTL });
        }
        await run({ t, db, client, layer, lock, takeOver, onPool, ...calls });
      });
    }
  });
}
