// Usage: fencing.js ENDPOINT
//
// A program that uses the fencing calls. Change it only for an intended break in tests/compat/breaks.txt.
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
