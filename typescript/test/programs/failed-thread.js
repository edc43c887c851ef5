// Ends the worker thread while it has a lock, a waiter and a watch.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "semanode";
import { awaitState, longTTL } from "../fixtures.js";

const faults = {
  terminated: (worker) => worker.terminate(), // as Node.js does when the thread's heap is full
  crashed: (worker) => worker.postMessage({ length: -1 }), // causes an uncaught exception
};
const message = /worker thread has exited/;

let worker;
process.on("worker", (started) => {
  worker = started;
});

for (const [name, fail] of Object.entries(faults)) {
  const client = new Client();
  const work = client.withLock(name, { ttl: longTTL }, ({ signal }) => sleep(longTTL, undefined, { signal }));
  await awaitState({}, client, name, 1, 0);
  const waiter = client.withLock(name, { ttl: longTTL }, () => assert.fail("the waiter got the lock"));
  const watch = Array.fromAsync(client.watch(name));
  await awaitState({}, client, name, 1, 1);
  fail(worker);
  await Promise.all([
    assert.rejects(work, { name: "LockLostError", message }),
    assert.rejects(waiter, { name: "OutcomeUnknownError", message }),
    assert.rejects(watch, { message }),
  ]);
  await client.withLock(`${name}/later`, {}, ({ check }) => check());
  await client.close();
}
