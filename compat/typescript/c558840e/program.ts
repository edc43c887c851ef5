// Usage: program.js ENDPOINT
//
// A program written for the package of c558840e, with the API that this release added. It must keep compiling and
// working with every later package and node, so do not adapt it to a change in either.
import assert from "node:assert/strict";
import { Client, fence, InvalidRequestError, LockLostError, NotHeldError, StaleTokenError } from "semanode";

const unusedTransaction: fence.PgClient = {
  query: () => assert.fail("the lock must be rejected before any query"),
  escapeIdentifier: (text) => text,
};

// Programs of different versions fence each other only if they use the same table.
for (const schema of [fence.postgresSchema, fence.mysqlSchema]) assert.match(schema, / sema_fence \(/);
assert.ok(StaleTokenError.prototype instanceof LockLostError);

const client = new Client({ endpoints: process.argv[2] });
const lock = await client.lock("fenced", { shared: true, wait: 60_000 });
await assert.rejects(fence.advance(unusedTransaction, lock), InvalidRequestError);
await lock.release();
await assert.rejects(fence.advance(unusedTransaction, lock), NotHeldError);

await client.close();
