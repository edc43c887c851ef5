// Usage: mark-done.js ENDPOINT SEMANODE
//
// A program that marks its work as done. Change it only for an intended break in tests/compat/breaks.txt.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { type AcquiredLock, Client, fence, NotHeldError } from "semanode";

const [endpoint, semanode] = process.argv.slice(2);
const unusedTransaction: fence.StatementFunction = () => assert.fail("the lock must be rejected before any query");

const client = new Client({ endpoints: endpoint });
const ended = await client.withLock("done", async (lock: AcquiredLock) => {
  lock.markDone();
  execFileSync(semanode, ["release", "done", "--force", "--endpoints", endpoint]); // withLock must not throw this loss
  return lock;
});
assert.equal(ended.name, "done");

const released = await client.lock("done", { wait: 60_000 });
await released.release();
await assert.rejects(fence.advance(unusedTransaction, released), NotHeldError);

await client.close();
