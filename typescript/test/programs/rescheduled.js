// A job that schedules each run under the lock of the previous one must not retain the earlier locks.
import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Client } from "semanode";
import { longTTL } from "../fixtures.js";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc");

const RUNS = 20;
const client = new Client();
const locks = [];

async function job(previous) {
  await previous;
  const run = client.withLock("rescheduled", { ttl: longTTL }, (lock) => {
    locks.push(new WeakRef(lock));
    if (locks.length < RUNS) setImmediate(job, run);
    else assertCollected(locks.slice(0, RUNS / 2));
  });
}

function assertCollected(references) {
  collectGarbage();
  assert.equal(references.filter((reference) => reference.deref()).length, 0);
}

await job();
