// Runs the guide's lines for MySQL and MariaDB.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { drizzle } from "drizzle-orm/mysql2";
import { transformSync } from "esbuild";
import knex from "knex";
import { createPool } from "mysql2/promise";
import { Sequelize } from "sequelize";
import { DataSource } from "typeorm";
import { fence } from "../../dist/index.js";
import { startNode } from "../../dist/testing.js";
import { createDatabase, servers } from "../databases.js";
import { longTTL, timeout } from "../fixtures.js";
import { documentedCalls, evaluate, guide } from "../layer-cases.js";

const layers = {
  Drizzle(url) {
    const pool = createPool(url);
    return { db: drizzle(pool), close: () => pool.end() };
  },
  Knex(url) {
    const db = knex({ client: "mysql2", connection: url });
    return { db, close: () => db.destroy() };
  },
  Sequelize(url) {
    const db = new Sequelize(url, { logging: false });
    return { db, close: () => db.close() };
  },
  async TypeORM(url) {
    const db = await new DataSource({ type: "mysql", url }).initialize();
    return { db, close: () => db.destroy() };
  },
};

/** Returns a function that runs `work` in a transaction which begins with the layer's line of the guide. */
function documentedFence(title, layer) {
  const { transaction, statementsOf } = documentedCalls(title, layer);
  const row = guide.split("\n").find((line) => line.startsWith(`| ${title} | \`await fence.advance(`));
  const { code } = transformSync(row.split("`")[1], { loader: "ts" });
  const check = evaluate(`return async (tx, lock) => { ${code} }`, { fence });
  return (lock, work) =>
    transaction(async (tx) => {
      await check(tx, lock);
      await work(statementsOf(tx));
    });
}

const setBalance = (balance) => (run) => run(`UPDATE account SET balance = ${balance} WHERE id = 1`);

const cases = {
  async "rejects a stale holder"({ db, fenced, lock, successor }) {
    await fenced(successor, setBalance(10));
    await assert.rejects(fenced(lock, setBalance(1)), { name: "StaleTokenError" });
    assert.equal(await db.balance(1), 10);
  },

  async "rolls the token back with the transaction"({ db, fenced, lock }) {
    const failure = new Error("the work failed");
    const result = fenced(lock, () => Promise.reject(failure));
    await assert.rejects(result, failure);
    assert.deepEqual(await db.tokens(), {});
  },

  async "makes the next holder wait for the commit"({ db, fenced, lock, successor }) {
    let next;
    await fenced(lock, async (run) => {
      next = fenced(successor, setBalance("balance + 10"));
      await db.untilBlockedOr(next);
      await setBalance(1)(run);
    });
    await next;
    assert.equal(await db.balance(1), 11);
  },
};

function describeLayerOn(server, title, open) {
  describe(`fence.advance with ${title} on ${server.name}`, { skip: server.skip }, () => {
    let node;
    let lock;
    let successor;
    before(async () => {
      node = await startNode();
      const client = node.client();
      lock = await client.lock("a", { ttl: longTTL });
      await client.releaseToken("a", lock.token);
      successor = await client.lock("a", { ttl: longTTL });
    });
    after(() => node?.stop());

    for (const [name, run] of Object.entries(cases)) {
      it(name, { timeout }, async (t) => {
        const db = await createDatabase(t, server);
        const layer = await open(db.url);
        db.onEnd(layer.close);
        await run({ db, fenced: documentedFence(title, layer), lock, successor });
      });
    }
  });
}

for (const server of servers.filter(({ isPostgres }) => !isPostgres)) {
  for (const [title, open] of Object.entries(layers)) describeLayerOn(server, title, open);
}
