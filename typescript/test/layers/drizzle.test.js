import assert from "node:assert/strict";
import { pushSchema } from "drizzle-kit/api";
import { drizzle } from "drizzle-orm/node-postgres";
import { bigint, integer, pgTable } from "drizzle-orm/pg-core";
import { describeLayer } from "../layer-cases.js";
import { load, poolWithListeners } from "./guide.js";

const account = pgTable("account", { id: integer().primaryKey(), balance: bigint({ mode: "number" }).notNull() });

function open(url) {
  const pool = poolWithListeners(url);
  return { db: drizzle(pool), close: () => pool.end() };
}

/** Runs the guide's program, which loses its lock during its slow call. That call then continues with `rest`. */
function addInterestAndLoseLock(client, db, rest) {
  async function fetchInterest() {
    const { holders } = await client.get("account/1");
    await client.releaseToken("account/1", holders[0].token);
    return await rest();
  }
  return load("addInterest", { client, db, account, fetchInterest })(1);
}

describeLayer("Drizzle", open, {
  async "the guide's program succeeds exactly if it has committed"({ t, db, client, layer }) {
    t.mock.method(process, "emitWarning", () => {});
    const overtaken = addInterestAndLoseLock(client, layer.db, async () => {
      await addInterestAndLoseLock(client, layer.db, () => 10);
      return 1;
    });
    await assert.rejects(overtaken, { name: "StaleTokenError" });
    assert.equal(await db.balance(1), 10);
  },

  async "the guide's model keeps an existing table, and creates a missing one"({ db, layer, lock, fenced }) {
    const schema = { account, semaFence: load("semaFence") };
    assert.deepEqual((await pushSchema(schema, layer.db)).statementsToExecute, []);
    await db.rows("DROP TABLE sema_fence");
    await (await pushSchema(schema, layer.db)).apply();
    await fenced(lock);
  },
});
