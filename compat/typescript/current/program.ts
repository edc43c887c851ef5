// Usage: program.js ENDPOINT
//
// Uses the API that no release has yet, which must also work with older nodes.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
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

// The first worker has to notice the second, which needs further reads of the group.
const starts = new EventEmitter();
const spread = (by: Client, event: string) =>
  by.spread("feeds", ["eu", "us"], async (_, { signal }) => {
    starts.emit(event);
    await once(signal, "abort");
  });
const started = (event: string) => once(starts, event, { signal: AbortSignal.timeout(60_000) });
const first = spread(client, "first");
await started("first");
const second = spread(job, "second");
await started("second");
await Promise.all([first.close(), second.close(), first.done, second.done]);

await client.close();
await job.close();
