// Runs copies of one client in cluster workers or worker threads. They all have the same settings and owner, and start
// with the same attempt number, so a shared identity would grant each of them the lock of the first.
import assert from "node:assert/strict";
import cluster from "node:cluster";
import { once } from "node:events";
import { isMainThread, parentPort, Worker } from "node:worker_threads";
import { Client } from "semanode";
import { longTTL } from "../fixtures.js";

const kind = process.argv[2];
const name = `copies/${kind}`;
const client = new Client({ owner: "same" });
const options = { ttl: longTTL };

if (cluster.isPrimary && isMainThread) {
  const lock = await client.tryLock(name, options);
  const start = () => (kind === "cluster" ? cluster.fork() : new Worker(new URL(import.meta.url), { argv: [kind] }));
  const workers = [start(), start()];
  const exits = workers.map(async (worker) => assert.equal((await once(worker, "exit"))[0], 0));
  const messages = () => Promise.all(workers.map(async (worker) => (await once(worker, "message"))[0]));

  assert.deepEqual(await messages(), ["refused", "refused"]);
  const tokens = messages();
  await lock.release();
  assert.equal(new Set([String(lock.token), ...(await tokens)]).size, 3);
  if (kind === "cluster") cluster.disconnect();
  await Promise.all(exits);
} else {
  const send = (message) => (isMainThread ? process.send(message) : parentPort.postMessage(message));
  assert.equal(await client.tryLock(name, options), null);
  send("refused");
  send(await client.withLock(name, options, ({ token }) => String(token)));
}
