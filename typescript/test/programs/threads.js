// The worker thread serves a series of clients, exits after the last, and starts again for a new one.
import assert from "node:assert/strict";
import { once } from "node:events";
import { Client, LockLostError } from "semanode";
import { longTTL } from "../fixtures.js";

const exits = [];
process.on("worker", (worker) => exits.push(once(worker, "exit")));
const keepAlive = setInterval(() => {}, 1000);

let lock;
for (let i = 0; i < 3; i++) {
  const client = new Client();
  lock = await client.lock(`threads/${i}`, { ttl: longTTL });
  await client.close();
}
assert.equal(exits.length, 1);
await exits[0];

await assert.rejects(lock.release(), LockLostError);
const client = new Client();
await client.withLock(lock.name, () => {});
await client.close();
await Promise.all(exits);
clearInterval(keepAlive);
