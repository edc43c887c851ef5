// Runs the TypeScript recipe of docs/guides/fencing.md while a holder is paused. Run it under .ci/with-databases.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { transformSync } from "esbuild";
import * as semanode from "semanode";
import { startNode } from "semanode/testing";
import { createDatabase, pausePoint, servers } from "./databases.js";
import { timeout } from "./fixtures.js";

const server = servers.find(({ isPostgres }) => isPostgres);

function readRecipe() {
  const page = readFileSync(new URL("../../docs/guides/fencing.md", import.meta.url), "utf8");
  return /^```ts\n(.*?)^```/ms.exec(page)[1];
}

function withCheckAfterRead(recipe) {
  const changed = recipe.replace(/^(.*fence\.advance\(.*\n)(.*SELECT .*\n)/m, "$2$1");
  assert.notEqual(changed, recipe, "the recipe must read in the line after its check");
  return changed;
}

/** Returns the recipe's function `deposit`, which uses `client`. */
function load(recipe, client) {
  const { code } = transformSync(recipe, { loader: "ts", format: "cjs" });
  return new Function("require", "client", `${code}\nreturn deposit;`)(() => semanode, client);
}

/** Returns a pool whose clients stop at `point` after they have read a balance. */
function pausingPool(db, point) {
  return db.pool().on("connect", (tx) => {
    const query = tx.query.bind(tx);
    tx.query = async (statement, values) => {
      const result = await query(statement, values);
      if (/^SELECT balance/.test(statement.text ?? statement)) await point.pause();
      return result;
    };
  });
}

describe("the recipe of the manual", { skip: server.skip, timeout }, () => {
  let node;
  before(async () => {
    node = await startNode();
  });
  after(() => node?.stop());

  /** Deposits 1 and 10. The first holder loses its lock after its read, and writes as soon as the second has tried to. */
  async function balanceAfterTwoDeposits(t, recipe) {
    const db = await createDatabase(t, server);
    const client = node.client();
    const deposit = load(recipe, client);
    const [firstPoint, secondPoint] = [pausePoint(), pausePoint()];
    const first = deposit(pausingPool(db, firstPoint), 1, 1);
    await Promise.race([firstPoint.reached, first]);
    const { holders } = await client.get("account/1");
    await client.releaseToken("account/1", holders[0].token);
    const second = deposit(pausingPool(db, secondPoint), 1, 10);
    await db.untilBlockedOr(Promise.race([secondPoint.reached, second]));
    firstPoint.resume();
    await first; // it lost its lock, but has committed
    assert.equal(await db.balance(1), 1);
    secondPoint.resume();
    await second;
    return await db.balance(1);
  }

  it("loses no update", async (t) => {
    assert.equal(await balanceAfterTwoDeposits(t, readRecipe()), 11);
  });

  it("loses an update if its check is moved after its read", async (t) => {
    assert.equal(await balanceAfterTwoDeposits(t, withCheckAfterRead(readRecipe())), 10);
  });
});
