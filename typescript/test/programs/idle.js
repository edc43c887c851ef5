// Uses every kind of call, never closes the client, and must still exit.
import assert from "node:assert/strict";
import { Client } from "semanode";
import { longTTL } from "../fixtures.js";

const client = new Client();
const lock = await client.lock("idle", { ttl: longTTL });
await client.withLock("idle/work", { ttl: longTTL }, async () => {
  assert.equal(await client.tryLock("idle"), null);
  await assert.rejects(client.lock("idle", { signal: AbortSignal.timeout(100) }), { name: "TimeoutError" });
  for await (const _ of client.watch("idle")) break;
  for await (const _ of client.list("idle")) break;
});
await lock.release();
await client.waitUntilFree("idle");
await client.status();
