// Usage: spread.js ENDPOINT
//
// A program that detaches locks and spreads shards over workers. Change it only for an intended break in
// tests/compat/breaks.txt.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import {
  Client,
  type DetachableLock,
  LockLostError,
  type ShardWork,
  type ShardWorker,
  type SpreadOptions,
} from "semanode";

const client = new Client({ endpoints: process.argv[2] });
const job = new Client({ endpoints: process.argv[2] });

const lock: DetachableLock = await client.lock("cart", { ttl: 600_000, owner: "checkout" });
await lock.detach();
assert.equal((await job.touchToken("cart", lock.token)).owner, "checkout");
assert.equal(await job.releaseToken("cart", lock.token), true);

const token = await client.withLock("cart", { ttl: 600_000 }, async (held) => {
  await held.detach();
  return held.token;
});
assert.equal(await job.releaseToken("cart", token), true);

const ended = await client.lock("cart", { ttl: 600_000 });
await job.releaseToken("cart", ended.token);
await assert.rejects(ended.detach(), LockLostError);

const starts = new EventEmitter();

function reportAs(worker: string): ShardWork {
  return async (shard, { signal }) => {
    starts.emit(worker, shard);
    await once(signal, "abort");
  };
}

async function nextShard(worker: string): Promise<string> {
  const [shard] = await once(starts, worker, { signal: AbortSignal.timeout(60_000) });
  return shard;
}

// The first worker has to notice the second, which needs further reads of the group.
const shards = ["eu", "us"];
const first: ShardWorker = client.spread("feeds", shards, reportAs("first"));
await nextShard("first");
const options: SpreadOptions = { owner: "bob", ttl: 60_000 };
const second = job.spread("feeds", shards, options, reportAs("second"));
const shardLock = `feeds/shards/${await nextShard("second")}`;
assert.equal((await client.get(shardLock)).holders[0].owner, "bob");

await Promise.all([first.close(), second.close(), first.done, second.done]);
assert.deepEqual((await client.get(shardLock)).holders, []);

await client.close();
await job.close();
