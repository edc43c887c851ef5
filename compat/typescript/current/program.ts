// Usage: program.js ENDPOINT
//
// Uses the API that no release has yet, which must also work with older nodes.
import assert from "node:assert/strict";
import { Client, LockLostError } from "semanode";

const client = new Client({ endpoints: process.argv[2] });
const job = new Client({ endpoints: process.argv[2] });

const lock = await client.lock("cart", { ttl: 600_000, owner: "checkout" });
await lock.detach();
assert.equal((await job.touchToken("cart", lock.token)).owner, "checkout");
assert.equal(await job.releaseToken("cart", lock.token), true);

const ended = await client.lock("cart", { ttl: 600_000 });
await job.releaseToken("cart", ended.token);
await assert.rejects(ended.detach(), LockLostError);

await client.close();
await job.close();
